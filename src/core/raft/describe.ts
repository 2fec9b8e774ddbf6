// Raft messages as one short line each, for people, transcripts and failure reports.

import { unreachable } from "../base/assert.ts";
import type { RaftMessage } from "./protocol.ts";

/** An entry is written index/term, as in 7/t2. */
export function describeMessage(message: RaftMessage): string {
  switch (message.kind) {
    case "vote-request": {
      const { term, lastIndex, lastTerm, preVote, transfer } = message;
      const what = `${preVote ? "pre-vote" : "vote"}-request t${term}`;
      return `${what} last ${lastIndex}/t${lastTerm}${transfer ? " by transfer" : ""}`;
    }
    case "vote-reply": {
      const { term, granted, preVote } = message;
      return `${preVote ? "pre-vote" : "vote"}-reply t${term} ${granted ? "granted" : "refused"}`;
    }
    case "append-request": {
      const { term, prevIndex, prevTerm, commitIndex, round, entries, mend } = message;
      const { startOffset, keptFrom } = message;
      const range = rangeOf(prevIndex + 1, prevIndex + entries.length);
      const rest = `commit ${commitIndex} round ${round}`;
      const end = mend === undefined ? "" : ` recovered from loss ${mend.loss} at ${mend.index}`;
      const trimmed = startOffset === undefined ? "" : ` trimmed before ${startOffset}`;
      const kept = keptFrom === undefined ? "" : ` topics kept from ${keptFrom}`;
      const what = `append-request t${term} after ${prevIndex}/t${prevTerm}`;
      return `${what} ${range} ${rest}${end}${trimmed}${kept}`;
    }
    case "append-reply": {
      const { term, round, matchIndex, conflict, loss, isUnread, waitingIndex } = message;
      const { prevIndex, hintIndex, hintTerm } = conflict ?? {};
      const refusal = `refused ${prevIndex} hint ${hintIndex}/t${hintTerm}`;
      const what = conflict === null ? `match ${matchIndex}` : refusal;
      const recovering = loss === undefined ? "" : ` recovering from loss ${loss}`;
      const waiting = waitingIndex === undefined ? "" : ` full, waits up to ${waitingIndex}`;
      const end = `${recovering}${isUnread === true ? " unread" : ""}${waiting}`;
      return `append-reply t${term} ${what} round ${round}${end}`;
    }
    case "timeout-now":
      return `timeout-now t${message.term} last ${message.lastIndex}`;
    case "read-request":
      return `read-request t${message.term} #${message.sequence}`;
    case "read-reply": {
      const { term, sequence, readIndex } = message;
      return `read-reply t${term} #${sequence} ${readIndex === null ? "refused" : `at ${readIndex}`}`;
    }
    case "copy-request":
    case "copy-reply": {
      const { kind, term, loss, lastIndex, lastTerm } = message;
      const voters = kind === "copy-reply" ? ` voters ${message.voters.join(",")}` : "";
      return `${kind} t${term} loss ${loss} last ${lastIndex}/t${lastTerm}${voters}`;
    }
    default:
      return unreachable(message);
  }
}

export function rangeOf(first: number, last: number): string {
  if (last < first) return "empty";
  return first === last ? `entry ${first}` : `entries ${first}-${last}`;
}
