// Recognises from the output of Raft and the log when a node reaches a crash point. The simulator
// crashes nodes there (src/core/ports/crash-points.ts).

import type { LogIndex, Term } from "../base/ids.ts";
import type { CrashPoint, CrashPoints } from "../ports/crash-points.ts";
import type { RaftOutput, Send } from "../raft/protocol.ts";
import type { Raft } from "../raft/raft.ts";

export class CrashPointWatch {
  readonly #port: CrashPoints;
  #ledTerm: Term | null = null;
  #hasCommitted = false;

  constructor(port: CrashPoints) {
    this.#port = port;
  }

  reached(point: CrashPoint): void {
    this.#port.reached(point);
  }

  /** Raft's output is about to be performed; everything up to `committed` already is. */
  performing(raft: Raft, output: RaftOutput, committed: LogIndex): void {
    const ledTerm = raft.role === "leader" ? raft.term : null;
    if (ledTerm !== this.#ledTerm) {
      this.#ledTerm = ledTerm;
      this.#hasCommitted = false;
      if (ledTerm !== null) this.#port.reached("election-won");
    }
    if (ledTerm !== null && !this.#hasCommitted && output.commitIndex > committed) {
      this.#hasCommitted = true;
      this.#port.reached("first-commit");
    }
    if (output.write !== null && output.write.truncateFrom !== null) {
      this.#port.reached("truncation");
    }
    if (output.write?.install !== undefined) this.#port.reached("install");
    if (output.sends.some(isVote)) this.#port.reached("vote-durable");
  }
}

function isVote(send: Send): boolean {
  if (send.kind !== "message" || send.message.kind !== "vote-reply") return false;
  return send.message.granted && !send.message.preVote;
}
