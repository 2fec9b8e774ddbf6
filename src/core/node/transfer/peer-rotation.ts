// Chooses the peer that a repair asks. The leader comes first, because it has every committed entry.
// If a peer cannot help, the repair moves on to the next one, and after the last to the first again.

import type { MemberId } from "../../base/ids.ts";
import type { Raft } from "../../raft/raft.ts";
import type { State } from "../../state/state.ts";

/** What the rotation needs of this node's replica. */
export interface RotationView {
  readonly self: MemberId | null;
  readonly raft: Pick<Raft, "leader"> | null;
  readonly state: Pick<State, "membership">;
}

export class PeerRotation {
  readonly #cluster: RotationView;
  readonly #canBeAsked: (peer: MemberId) => boolean;
  #turn = 0;

  constructor(cluster: RotationView, canBeAsked: (peer: MemberId) => boolean) {
    this.#cluster = cluster;
    this.#canBeAsked = canBeAsked;
  }

  /** Null if no peer can be asked now. `round` counts how often all peers have had their turn. */
  get current(): { readonly peer: MemberId; readonly round: number } | null {
    const { self, state, raft } = this.#cluster;
    const leader = raft?.leader ?? null;
    const others = state.membership.members.map(({ id }) => id).filter((id) => id !== leader);
    const peers = (leader === null ? others : [leader, ...others]).filter((id) => {
      return id !== self && this.#canBeAsked(id);
    });
    const peer = peers[this.#turn % peers.length];
    return peer === undefined ? null : { peer, round: Math.floor(this.#turn / peers.length) };
  }

  next(): void {
    this.#turn++;
  }

  /** Begins with the leader again. */
  reset(): void {
    this.#turn = 0;
  }
}
