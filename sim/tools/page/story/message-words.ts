// Describes Raft's messages in plain words, for readers who do not know the short form of traces.

import { describeMessage } from "../../../../src/core/raft/describe.ts";
import type { RaftMessage } from "../../../../src/core/raft/protocol.ts";
import type { Transmission } from "../timeline.ts";

export function explainMessage(message: RaftMessage): string {
  switch (message.kind) {
    case "vote-request": {
      const { preVote, term, lastIndex, lastTerm } = message;
      const asks = preVote ? "Would you vote for me" : "Will you vote for me";
      return `${asks} in term ${term}? My log ends with ${describeEntry(lastIndex, lastTerm)}.`;
    }
    case "vote-reply":
      if (message.preVote) return `I would ${message.granted ? "" : "not "}vote for you.`;
      return `You ${message.granted ? "have" : "do not get"} my vote in term ${message.term}.`;
    case "append-request": {
      const { term, prevIndex, entries, commitIndex } = message;
      const what =
        entries.length === 0
          ? `I lead term ${term}`
          : `Store ${describeRange(prevIndex + 1, prevIndex + entries.length)}`;
      return `${what}. Committed: up to ${commitIndex}.`;
    }
    case "append-reply":
      if (message.conflict === null && message.matchIndex === 0)
        return "I can confirm no entry yet.";
      return message.conflict === null
        ? `I have stored up to entry ${message.matchIndex}.`
        : `I refuse in term ${message.term}: I cannot go on after your entry ${message.conflict.prevIndex}.`;
    case "timeout-now":
      return "Take over: stand for election at once.";
    case "read-request":
      return "Up to which entry must a read see the log?";
    case "read-reply":
      return message.readIndex === null
        ? "I cannot allow that read."
        : `A read must see the log up to entry ${message.readIndex}.`;
    default:
      return describeMessage(message);
  }
}

export function classifyMessage(message: RaftMessage): Transmission["kind"] {
  switch (message.kind) {
    case "vote-request":
      return "vote";
    case "append-request":
      return message.entries.length > 0 ? "append" : "heartbeat";
    case "vote-reply":
    case "append-reply":
      return "reply";
    default:
      return "other";
  }
}

export function describeEntry(index: number, term: number): string {
  return `entry ${index} of term ${term}`;
}

export function describeRange(first: number, last: number): string {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}
