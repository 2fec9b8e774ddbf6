// Finds the options of a worker that weaken each other, or that do not suit its topics. Earlier
// releases accepted all of them, so the worker only warns.

import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import type { MemberTerms } from "../groups/group-session.ts";
import { emitProcessWarning } from "../process-warning.ts";
import type { WorkPolicy } from "./worker-options.ts";

/** `topics` are those of the cluster that the worker may see. */
export function* conflictsOf(
  { deadLetter, retryDelaysMs = [] }: WorkPolicy,
  terms: MemberTerms,
  topics: readonly TopicDescription[],
): Generator<string> {
  const sources = topics.filter(({ name }) => terms.topics.includes(name));
  if (terms.batchTimeoutMs > terms.rebalanceTimeoutMs)
    yield "batchTimeoutMs is above rebalanceTimeoutMs, so a handover abandons a long call and repeats its record; raise rebalanceTimeoutMs";
  if (retryDelaysMs.length > 0) {
    if (deadLetter === undefined)
      yield "retryDelaysMs has no deadLetter, so a record that fails its last retry stops the worker at every start";
    for (const { name } of sources.filter(isCompacted))
      yield `${name} is compacted, but with retryDelaysMs the handler may get a key's old value after its new one`;
  }
  const letters = topics.find(({ name }) => name === deadLetter);
  if (letters === undefined) return;
  const configure = `run: cairn topics configure ${letters.name}`;
  if (sources.some((source) => retentionMsOf(source) > retentionMsOf(letters)))
    yield `the deadLetter topic deletes records sooner than the topic that they come from; ${configure} --retention unlimited`;
}

export function warnOfConflict(group: string, what: string): void {
  const message = `a worker of the group ${group}: ${what}`;
  emitProcessWarning("CAIRN_OPTION_CONFLICT", message);
}

function isCompacted({ settings }: TopicDescription): boolean {
  return settings.cleanup !== "delete";
}

function retentionMsOf({ settings }: TopicDescription): number {
  return settings.cleanup === "compact" ? Infinity : (settings.retentionMs ?? Infinity);
}
