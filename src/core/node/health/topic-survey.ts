// Finds what the doctor needs to know of all topics. PERF: an agent asks every few seconds, and a
// cluster may have 200,000 topics, so they are only gone through again after a change, and each call
// goes through a limited number of them. With more topics, a result is a few calls old.

import { parseRetryTopic } from "../../base/dead-letters.ts";
import { type Steps, withoutPauses } from "../../base/steps.ts";
import { DEFAULT_TOPIC, isUnfinished, messageLimitOf, RESTORE_MARK } from "../../entries/topics.ts";
import type { TopicEntry } from "../../state/topic.ts";
import type { NodeContext } from "../context.ts";

interface SurveyedTopics {
  /** The topics whose records nothing deletes, compacts or offloads. */
  readonly unlimited: readonly string[];
  readonly unfinished: readonly { readonly name: string; readonly restore: string }[];
  /** The highest limit on a message that a topic has; 0 for none. */
  readonly messageBytesMax: number;
}

/** About 15 ms of work. */
export const STEP_TOPICS = 20_000;

export class TopicSurvey {
  /** What the latest survey began with. */
  #inputs: readonly unknown[] = [];
  #running: Steps<SurveyedTopics> | null = null;
  #found: SurveyedTopics | null = null;

  take(context: NodeContext): SurveyedTopics {
    const { topics, settings, committed } = context.replica.state;
    // Every cluster has the topic `default`, so it counts only once it is used.
    const isDefaultUsed = committed.endOffset > 0;
    const inputs = [topics.all, settings.committed, topics.offload.topics.length, isDefaultUsed];
    if (this.#running === null && inputs.some((input, nth) => input !== this.#inputs[nth])) {
      this.#inputs = inputs;
      this.#running = surveyTopics(context, isDefaultUsed);
    }
    const step = this.#running?.next();
    if (step?.done) [this.#found, this.#running] = [step.value, null];
    if (this.#found !== null) return this.#found;
    // The first call has no earlier result to give.
    this.#found = withoutPauses(this.#running as Steps<SurveyedTopics>);
    this.#running = null;
    return this.#found;
  }
}

function* surveyTopics(
  { options, replica }: NodeContext,
  isDefaultUsed: boolean,
): Steps<SurveyedTopics> {
  const { topics } = replica.state;
  const isLimited = (topic: TopicEntry | null): boolean => {
    if (topic === null) return false;
    const { retentionMs, retentionBytes, cleanup } = topics.settingsOf(topic);
    const isDeleted = (retentionMs ?? retentionBytes) !== null;
    return isDeleted || cleanup !== "delete" || topics.localRetentionOf(topic) !== null;
  };
  const isDefaultLimited =
    (options.retentionMs ?? options.retentionBytes) !== null ||
    isLimited(topics.get(DEFAULT_TOPIC));
  const unlimited = isDefaultUsed && !isDefaultLimited ? [DEFAULT_TOPIC] : [];
  const unfinished: SurveyedTopics["unfinished"][number][] = [];
  let messageBytesMax = 0;
  for (const [nth, topic] of topics.all.entries()) {
    if (nth > 0 && nth % STEP_TOPICS === 0) yield STEP_TOPICS;
    const { name, settings } = topic;
    if (isUnfinished(topic)) unfinished.push({ name, restore: settings[RESTORE_MARK] ?? "" });
    else {
      // A restore raises its topic's limit only while it fills it.
      messageBytesMax = Math.max(messageBytesMax, messageLimitOf(settings) ?? 0);
      // Workers trim their retry topics.
      if (name !== DEFAULT_TOPIC && !isLimited(topic) && parseRetryTopic(name) === null)
        unlimited.push(name);
    }
  }
  return { unlimited, unfinished, messageBytesMax };
}
