// Finds what the doctor needs to know of all topics. PERF: an agent asks every few seconds, and a
// cluster may have 200,000 topics, so they are only gone through again after a change.

import { parseRetryTopic } from "../../base/dead-letters.ts";
import { DEFAULT_TOPIC, isUnfinished, largestLimitOf, RESTORE_MARK } from "../../entries/topics.ts";
import type { Topic } from "../../state/topic.ts";
import type { NodeContext } from "../context.ts";

interface SurveyedTopics {
  /** The topics whose records nothing deletes, compacts or offloads. */
  readonly unlimited: readonly string[];
  readonly unfinished: readonly { readonly name: string; readonly restore: string }[];
  /** The highest limit on a message that a topic has; 0 for none. */
  readonly messageBytesMax: number;
}

export class TopicSurvey {
  #last: { readonly inputs: readonly unknown[]; readonly found: SurveyedTopics } | null = null;

  take(context: NodeContext): SurveyedTopics {
    const { topics, settings, committed } = context.replica.state;
    // Every cluster has the topic `default`, so it counts only once it is used.
    const isDefaultUsed = committed.endOffset > 0;
    const inputs = [topics.all, settings.committed, topics.offload.topics.length, isDefaultUsed];
    if (!this.#last?.inputs.every((input, nth) => input === inputs[nth]))
      this.#last = { inputs, found: surveyTopics(context, isDefaultUsed) };
    return this.#last.found;
  }
}

function surveyTopics({ options, replica }: NodeContext, isDefaultUsed: boolean): SurveyedTopics {
  const { topics } = replica.state;
  const isLimited = (topic: Topic | null): boolean => {
    if (topic === null) return false;
    const { retentionMs, retentionBytes, cleanup } = topics.settingsOf(topic);
    const isDeleted = (retentionMs ?? retentionBytes) !== null;
    return isDeleted || cleanup !== "delete" || topics.localRetentionOf(topic) !== null;
  };
  const isDefaultLimited =
    (options.retentionMs ?? options.retentionBytes) !== null ||
    isLimited(topics.get(DEFAULT_TOPIC));
  const unlimited = isDefaultUsed && !isDefaultLimited ? [DEFAULT_TOPIC] : [];
  const [finished, unfinished]: [Topic[], SurveyedTopics["unfinished"][number][]] = [[], []];
  for (const topic of topics.all) {
    const { name, settings } = topic;
    if (isUnfinished(topic)) unfinished.push({ name, restore: settings[RESTORE_MARK] ?? "" });
    else {
      finished.push(topic);
      // Workers trim their retry topics.
      if (name !== DEFAULT_TOPIC && !isLimited(topic) && parseRetryTopic(name) === null)
        unlimited.push(name);
    }
  }
  // A restore raises its topic's limit only while it fills it.
  return { unlimited, unfinished, messageBytesMax: largestLimitOf(finished) };
}
