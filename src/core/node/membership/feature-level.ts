// The cluster's feature level (src/core/base/features.ts). The gate raises an older log to BASE_LEVEL.
// An operator asks for any later level, and all members must be up and accept it. A new cluster begins
// at the highest level that all its members accept.

import type { Fault } from "../../base/faults.ts";
import { BASE_LEVEL, FEATURE_LEVEL_MAX } from "../../base/features.ts";
import { after, type Instant, type MemberId, NEVER } from "../../base/ids.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { State } from "../../state/state.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Links } from "../links/links.ts";
import type { NodeOptions } from "../protocol.ts";

export class FeatureLevel implements Duty {
  readonly #context: NodeContext;
  readonly #links: Links;
  /** Raft may refuse the proposal, for example during a leadership transfer. */
  #retryAt: Instant = NEVER;

  constructor(context: NodeContext, links: Links) {
    this.#context = context;
    this.#links = links;
  }

  get deadline(): Instant {
    return this.#retryAt;
  }

  advance(now: Instant): void {
    if (this.#retryAt <= now) this.#retryAt = NEVER;
    const { replica, gate, options } = this.#context;
    if (this.#retryAt !== NEVER || !gate.isLeading) return;
    if (replica.state.latestFeatureLevel >= BASE_LEVEL) return;
    if (gate.enter()?.isOutdated === true) this.#retryAt = after(now, options.heartbeatInterval);
  }

  onControlEntry({ control, index }: EntryHead): void {
    if (control?.kind !== "feature-level") return;
    const { output, now } = this.#context;
    output.notice("info", "feature-level-raised", { featureLevel: control.level, index });
    // Closes links to nodes that lack the level.
    this.#links.belongs(now());
  }

  /** Why the leader cannot raise the level to `level`; null if it can. */
  validateRaising(level: number): Fault | null {
    const { latestFeatureLevel, membership } = this.#context.replica.state;
    if (latestFeatureLevel >= level) return null;
    const lacking = membership.members.filter(
      ({ id }) => findAcceptedLevel(this.#context, this.#links, id) < level,
    );
    const nodes = lacking.map(({ id }) => nameOf(id)).join(", ");
    return nodes === "" ? null : { code: "feature-unavailable", level, nodes };
  }
}

/** The highest level that this node accepts. */
export function acceptedLevel({ featureLevelMax }: Pick<NodeOptions, "featureLevelMax">): number {
  return featureLevelMax ?? FEATURE_LEVEL_MAX;
}

/** The highest level that a member accepts; 0 while no link to it is up. */
export function findAcceptedLevel(context: NodeContext, links: Links, id: MemberId): number {
  if (id === context.replica.self) return acceptedLevel(context.options);
  const greeting = links.greetings.find(({ member }) => member === id);
  return greeting?.clusterInfo?.levels?.accepted ?? 0;
}

/**
 * Returns the feature level to announce in a hello. It counts an uncommitted raise to BASE_LEVEL: after
 * a restart that entry may not be known as committed, and peers must not take the log for an old one.
 */
export function announcedLevel({ featureLevel, latestFeatureLevel }: State): number {
  return Math.max(featureLevel, Math.min(latestFeatureLevel, BASE_LEVEL));
}
