// This member as others see it: name, address, tags and incarnation. When to raise the incarnation
// is decided in swim-members.ts.

import type { Address } from "../base/address.ts";
import { assert } from "../base/assert.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { NodeId } from "../base/ids.ts";
import { decodeTags, encodeTags } from "./codec/tags.ts";
import { type Alive, type Incarnation, META_BYTES_MAX, OUR_VERSIONS } from "./messages.ts";
import type { ClusterMismatch, GossipOptions, Tags } from "./protocol.ts";
import { type Announcement, announcementOf } from "./swim/claims.ts";

export class LocalMember {
  readonly node: NodeId;
  readonly address: Address;
  #incarnation: Incarnation;
  #tags: Tags;
  #meta: FrozenBytes;

  readonly #clusterMismatch: ClusterMismatch | null;

  constructor({ self, address, incarnation, tags, clusterMismatch }: GossipOptions) {
    this.#clusterMismatch = clusterMismatch ?? null;
    this.node = self;
    this.address = address;
    this.#incarnation = incarnation;
    this.#tags = tags;
    this.#meta = encodeTags(tags);
    assert(this.#meta.length <= META_BYTES_MAX, "the first tags fit", this.#meta.length);
  }

  get incarnation(): Incarnation {
    return this.#incarnation;
  }

  get tags(): Tags {
    return this.#tags;
  }

  /** Our announcement to the cluster. */
  get alive(): Alive {
    return {
      kind: "alive",
      node: this.node,
      incarnation: this.#incarnation,
      address: this.address,
      meta: this.#meta,
      versions: OUR_VERSIONS,
    };
  }

  get announcement(): Announcement {
    return announcementOf(this.alive);
  }

  /** Why a member with this meta belongs to another cluster; null when it belongs to ours. */
  clusterMismatchOf(meta: FrozenBytes): string | null {
    return this.#clusterMismatch === null
      ? null
      : this.#clusterMismatch(this.#tags, decodeTags(meta));
  }

  /** Starts an incarnation above our own and the claimed one. */
  raiseAbove(claimed: Incarnation): void {
    this.#incarnation = (Math.max(this.#incarnation, claimed) + 1) as Incarnation;
  }

  /** False when the tags are too large; then nothing has changed. */
  maybeSetTags(tags: Tags): boolean {
    const meta = encodeTags(tags);
    if (meta.length > META_BYTES_MAX) return false;
    this.#tags = new Map(tags);
    this.#meta = meta;
    this.raiseAbove(this.#incarnation);
    return true;
  }
}
