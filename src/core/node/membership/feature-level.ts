// Raises the cluster's feature level (src/core/base/features.ts). Each hello names the highest level that
// its sender accepts, and the leader proposes the lowest of them. Only open links count: a member
// that is down may come back with an older release.
//
// Beyond AUTOMATIC_LEVEL_MAX, an operator asks for the entry. A new cluster gets its level from bootstrap.ts.

import type { Fault } from "../../base/faults.ts";
import { AUTOMATIC_LEVEL_MAX } from "../../base/features.ts";
import { after, type Instant, type MemberId, NEVER, type WallMs } from "../../base/ids.ts";
import { type Membership, nameOf } from "../../entries/cluster-members.ts";
import { controlDraft } from "../../entries/control.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Links } from "../links/links.ts";

export class FeatureLevel implements Duty {
  readonly #context: NodeContext;
  readonly #links: Links;
  /** Raft may refuse the proposal, for example during a leadership transfer. */
  #retryAt: Instant = NEVER;
  #hasWarned = false;

  constructor(context: NodeContext, links: Links) {
    this.#context = context;
    this.#links = links;
  }

  get deadline(): Instant {
    return this.#retryAt;
  }

  advance(now: Instant): void {
    this.#warnOfIgnored();
    if (this.#retryAt <= now) this.#retryAt = NEVER;
    const { replica, gate, options } = this.#context;
    if (this.#retryAt !== NEVER || !gate.isLeading) return;
    const target = Math.min(acceptedLevel(this.#context), AUTOMATIC_LEVEL_MAX);
    if (replica.state.latestFeatureLevel >= target) return;
    const leadership = gate.enter();
    const { membership, latestFeatureLevel } = replica.state;
    const common = commonLevel(this.#context, this.#links, membership);
    const level = Math.min(common, target);
    if (leadership === null || level <= latestFeatureLevel) return;
    const draft = controlDraft({ kind: "feature-level", level }, 0 as WallMs);
    // Clients wait for the level, and it can rise only while all members are up.
    if (!leadership.propose(now, draft)) this.#retryAt = after(now, options.heartbeatInterval);
  }

  onControlEntry({ control, index }: EntryHead): void {
    if (control?.kind !== "feature-level") return;
    const { output, now } = this.#context;
    output.notice("info", "feature-level-raised", { featureLevel: control.level, index });
    // Closes links to nodes that lack the level.
    this.#links.belongs(now());
  }

  /** Why the leader cannot append an entry that needs `level`; null if it can. */
  validate(level: number): Fault | null {
    if (this.#context.replica.state.latestFeatureLevel >= level) return null;
    const lack = this.validateRaising(level);
    if (lack !== null) return lack;
    if (level > AUTOMATIC_LEVEL_MAX) return { code: "feature-unavailable", level, nodes: "" };
    return { code: "overloaded", what: "the feature level is being raised", retryAfterMs: 100 };
  }

  /** Why the leader cannot raise the level to `level`; null if it can. */
  validateRaising(level: number): Fault | null {
    const { latestFeatureLevel, membership } = this.#context.replica.state;
    if (latestFeatureLevel >= level) return null;
    const lacking = membership.members.filter(
      ({ id }) => levelOf(this.#context, this.#links, id) < level,
    );
    const nodes = lacking.map(({ id }) => nameOf(id)).join(", ");
    return nodes === "" ? null : { code: "feature-unavailable", level, nodes };
  }

  /** The operator may believe that the setting keeps a way back to an earlier build. */
  #warnOfIgnored(): void {
    const { replica, options, output } = this.#context;
    const { featureLevel } = replica.state;
    if (this.#hasWarned || (options.featureLevelMax ?? featureLevel) >= featureLevel) return;
    this.#hasWarned = true;
    const why = `the cluster is already at level ${featureLevel}, which cannot be lowered: builds without that level cannot run in it`;
    output.notice("warn", "setting-ignored", { setting: "feature-level", why });
  }
}

/** The highest level that all these members accept. A member without an open link accepts none. */
export function commonLevel(context: NodeContext, links: Links, membership: Membership): number {
  return Math.min(...membership.members.map(({ id }) => levelOf(context, links, id)));
}

function levelOf(context: NodeContext, links: Links, id: MemberId): number {
  if (id === context.replica.self) return acceptedLevel(context);
  const greeting = links.greetings.find(({ member }) => member === id);
  return greeting?.clusterInfo?.levels?.accepted ?? 0;
}

/** The setting holds a level back, but cannot undo one that the log already has. */
export function acceptedLevel({ options, replica }: NodeContext): number {
  return Math.max(options.featureLevelMax ?? 0, replica.state.latestFeatureLevel);
}
