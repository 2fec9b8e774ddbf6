// Limits the damage in a bounded plan to what Cairn promises to survive: the disks of a quorum stay
// intact, and a loss that a node cannot notice takes nothing that a quorum of the others lacks.

import type { SimComputer } from "./computer.ts";
import { holds } from "./node-files.ts";
import type { Quorums } from "./quorums.ts";
import type { SilentLoss } from "./silent-loss.ts";

export class DiskDamage {
  readonly #damagedMax: number;
  readonly #quorums: Pick<Quorums, "hasQuorum">;
  readonly #isBounded: boolean;
  /** The places of the disks that may lack something. */
  readonly #damaged = new Set<number>();

  /** Disks whose archives have rotted on the condition that other disks keep those entries. */
  readonly #dependent = new Set<SimComputer>();

  constructor(nodes: number, quorums: Pick<Quorums, "hasQuorum">, isBounded: boolean) {
    this.#damagedMax = Math.floor((nodes - 1) / 2);
    this.#quorums = quorums;
    this.#isBounded = isBounded;
  }

  /** Records damage to a disk. False if it is not allowed. */
  maybeLose(place: number): boolean {
    if (!this.#isBounded) return true;
    if ([...this.#dependent].some(({ disk }) => disk.isDamaged)) return false;
    const damaged = new Set([...this.#damaged, place]);
    if (damaged.size > this.#damagedMax) return false;
    if (!this.#quorums.hasQuorum((computer) => !damaged.has(computer.place))) return false;
    this.#damaged.add(place);
    return true;
  }

  /** Records damage that other disks can repair. False if one of them may have lost something. */
  maybeRelyOnPeers(computer: SimComputer): boolean {
    if (this.#isBounded && this.#damaged.size > 0) return false;
    this.#dependent.add(computer);
    return true;
  }

  /** Whether the computer may run, and vote, without knowing of this loss. */
  allows(computer: SimComputer, { hasVote, entries }: SilentLoss): boolean {
    if (!this.#isBounded) return true;
    if (hasVote || entries === null) return false;
    return this.#quorums.hasQuorum((other) => {
      if (other === computer || other.isLost || other.disk.isDamaged) return false;
      return holds(other.disk.durableImage(), entries.last);
    });
  }

  /** Whether anything on the disk may be damaged, even if no node has noticed. */
  isDamaged(place: number): boolean {
    return this.#damaged.has(place);
  }

  /** The disk has an intact copy of everything again. */
  restored(place: number): void {
    this.#damaged.delete(place);
  }
}
