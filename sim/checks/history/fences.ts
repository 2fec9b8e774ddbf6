// Checks fencing against the committed log: no append with another token after a fence, no fence
// whose guard expected another one, and no epoch of a producer after a later one. Also checks that
// a call that ended before another began comes first in the log, for all kinds of entries.

import type { EntryHead } from "../../../src/base/entry.ts";
import type { Call, Question } from "../../clients/history.ts";
import { printOf } from "../raft/lineage.ts";
import type { Finding, Property } from "../violation.ts";
import { type ClientLog, describeCall, offsetsByRecord } from "./client-log.ts";
import { firstContradiction, type Placed } from "./linearizability.ts";

type FenceCall = Call & { readonly question: Extract<Question, { kind: "fence" }> };

/** The first violation in a finished run, or null. */
export function checkFences(
  calls: readonly Call[],
  log: readonly EntryHead[],
  records: ClientLog,
): Finding | null {
  const entries = entriesOf(calls, log, records);
  return (
    checkAcknowledged(calls, log) ??
    checkTokens(calls, log, entries) ??
    checkEpochs(log) ??
    checkRealTime(entries)
  );
}

/** The index of the entry that each call made. */
function entriesOf(
  calls: readonly Call[],
  log: readonly EntryHead[],
  records: ClientLog,
): ReadonlyMap<Call, number> {
  const offsets = offsetsByRecord(records);
  const indexes = new Map<number, number>();
  const controls = new Map<string, number>();
  for (const { index, offset, count, control } of log) {
    if (count > 0) indexes.set(offset, index);
    const name = control === undefined ? null : nameOfControl(control);
    // A retried one may be there twice. The first is the one that counts.
    if (name !== null && !controls.has(name)) controls.set(name, index);
  }
  const entries = new Map<Call, number>();
  for (const call of calls) {
    const { question, outcome, facts } = call;
    const isAcked = outcome === "ok" && facts?.kind === "appended";
    if (question.kind === "append") {
      const offset = offsets.get(question.records[0] ?? -1);
      const index = offset === undefined ? undefined : indexes.get(offset);
      if (index !== undefined) entries.set(call, index);
      continue;
    }
    const name =
      question.kind === "fence"
        ? `fence ${question.token}`
        : question.kind === "commit-cursor"
          ? `cursor ${question.ttlMs}`
          : null;
    const index = isAcked ? facts.index : name === null ? undefined : controls.get(name);
    if (index !== undefined) entries.set(call, index);
  }
  return entries;
}

function nameOfControl(control: NonNullable<EntryHead["control"]>): string | null {
  if (control.kind === "fence") return `fence ${control.token}`;
  return control.kind === "cursor" ? `cursor ${control.ttlMs}` : null;
}

function checkAcknowledged(calls: readonly Call[], log: readonly EntryHead[]): Finding | null {
  for (const call of calls) {
    const { question, outcome, facts } = call;
    if (question.kind !== "fence" || outcome !== "ok" || facts?.kind !== "appended") continue;
    const head = log[facts.index - 1];
    const { control } = head ?? {};
    if (control?.kind === "fence" && control.token === question.token) continue;
    const has = head === undefined ? `nothing: it has ${log.length} entries` : printOf(head);
    return found("fence-holds", describeCall(call), `at this place the log has ${has}`);
  }
  return null;
}

function checkTokens(
  calls: readonly Call[],
  log: readonly EntryHead[],
  entries: ReadonlyMap<Call, number>,
): Finding | null {
  const fences = log.filter(({ control }) => control?.kind === "fence");
  for (const call of calls) {
    const { question, outcome } = call;
    const named =
      question.kind === "append"
        ? question.fencingToken
        : question.kind === "fence"
          ? question.expected
          : undefined;
    const index = entries.get(call);
    if (named === undefined || index === undefined) continue;
    if (outcome === "fail") {
      const stands = `entry ${index} of the log is that ${question.kind}`;
      return found("fence-holds", describeCall(call), stands);
    }
    const fence = fences.findLast((head) => head.index < index);
    const token = fence?.control?.kind === "fence" ? fence.control.token : "";
    if (token === named) continue;
    const by = fence === undefined ? "from its start on" : `by ${printOf(fence)}`;
    const second = `it is entry ${index}, and the log was fenced with "${token}" ${by}`;
    return found("fence-holds", describeCall(call), second);
  }
  return checkFencesAsked(calls, fences);
}

/** Every fence in the log was requested by a client, and not refused. */
function checkFencesAsked(calls: readonly Call[], fences: readonly EntryHead[]): Finding | null {
  const isFence = (call: Call): call is FenceCall => call.question.kind === "fence";
  const asked = new Map(calls.filter(isFence).map((call) => [call.question.token, call]));
  for (const head of fences) {
    const token = head.control?.kind === "fence" ? head.control.token : "";
    const call = asked.get(token);
    const stands = `the log has it: ${printOf(head)}`;
    if (call === undefined)
      return found("fence-holds", `no client asked for a fence with "${token}"`, stands);
    if (call.outcome === "fail") return found("fence-holds", describeCall(call), stands);
  }
  return null;
}

function checkEpochs(log: readonly EntryHead[]): Finding | null {
  const latest = new Map<number, EntryHead>();
  for (const head of log) {
    if (head.producerId === 0) continue;
    const before = latest.get(head.producerId);
    if (before !== undefined && before.epoch > head.epoch) {
      const first = `producer ${head.producerId} has epoch ${before.epoch} in ${printOf(before)}`;
      const second = `after it stands epoch ${head.epoch}, in ${printOf(head)}`;
      return found("epoch-monotonic", first, second);
    }
    latest.set(head.producerId, head);
  }
  return null;
}

function checkRealTime(entries: ReadonlyMap<Call, number>): Finding | null {
  const placed: Placed[] = [];
  for (const [call, key] of entries) {
    const end = call.outcome === "ok" ? call.end : Number.POSITIVE_INFINITY;
    placed.push({ key, start: call.start, end, call });
  }
  return firstContradiction(placed);
}

function found(property: Property, first: string, second: string): Finding {
  return { property, facts: [first, second], node: null };
}
