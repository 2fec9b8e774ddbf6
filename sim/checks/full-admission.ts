// Checks that a leader takes no records while it knows that no majority has room for them. They
// would wait until an operator makes room, and their clients would get no answer.

import type { NodeId } from "../../src/base/ids.ts";
import type { RaftMessage, RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";

export function mayFillDisks({ mishaps, disk }: Plan): boolean {
  const fills = mishaps.some((each) => {
    return each.kind === "disk-filled" || (each.kind === "disk-error" && each.error === "full");
  });
  return fills || disk.capacityBytes > 0;
}

export class FullAdmission implements Observer {
  #stage: Stage | null = null;
  /**
   * By place: the state of a leader without such a majority. It is forgotten when a reply arrives
   * that may say otherwise.
   */
  readonly #blocked: (RaftStatus | null)[] = [];

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  frameTaken({ place }: Computer, _from: NodeId, message: RaftMessage | null): void {
    if (message?.kind === "append-reply" && message.waitingIndex === undefined)
      this.#blocked[place] = null;
  }

  afterTurn({ name, place, raft, host }: Computer): void {
    const before = this.#blocked[place] ?? null;
    this.#blocked[place] = null;
    if (raft?.role !== "leader" || host === null || !isQuorumFull(raft)) return;
    const isSame = before?.term === raft.term && before.membership === raft.membership;
    if (isSame && raft.endOffset > before.endOffset) {
      const first = `${name} knows that no majority has room on its disks`;
      const facts = [first, `it takes the records from offset ${before.endOffset} on`];
      this.#stage?.report({ property: "full-refuses", facts, at: this.#stage.now, node: name });
    }
    const mail = host.mail();
    if (mail["peer-control"] + mail["peer-bulk"] === 0) this.#blocked[place] = raft;
  }
}

function isQuorumFull({ peers, membership: { voters } }: RaftStatus): boolean {
  let full = 0;
  for (const { peer, isFull } of peers) if (isFull && voters.includes(peer)) full++;
  return 2 * full >= voters.length;
}
