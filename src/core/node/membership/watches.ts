// Tells the operator why this node has no leader, is not admitted, or does not count yet. Each row of
// the table finds one situation, which is logged once it has lasted for the row's grace period.

import { assertOnlyLive } from "../../base/assert.ts";
import { quoted } from "../../base/encoding/shell-word.ts";
import {
  after,
  earlier,
  type Instant,
  type MemberId,
  type Micros,
  millis,
  NEVER,
} from "../../base/ids.ts";
import type { Notice } from "../../base/notice.ts";
import { type Membership, nameOf } from "../../entries/cluster-members.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import { describeLostMajority } from "../explanations.ts";
import type { Links } from "../links/links.ts";
import { HELLO_NAMES_MAX } from "../wire/wire.ts";
import { lostVoters } from "./members.ts";

type Facts = Notice["facts"] & { readonly why: string };

interface Watch {
  /** The name of the event. */
  readonly what: string;
  readonly level: Notice["level"];
  /** Null while the situation does not exist. */
  readonly find: (context: NodeContext, links: Links) => Facts | null;
  readonly grace: Micros;
  /** When it is logged again; never, if absent. */
  readonly repeat?: Micros | "changed";
  /** Whether the node's status shows it. The first such row wins. */
  readonly isTrouble: boolean;
}

/** Voters that are up answer, or are elected, within this many times electionTimeoutMax. */
const GRACE_TIMEOUTS = 3;
/** Discovery and automatic replacement usually admit a node within this time. */
const ADMISSION_GRACE = millis(10_000);

const COPY =
  "the data directory is a copy and may lack acknowledged records: this node counts again once it " +
  "has caught up with a leader, or all other voters have answered";

// biome-ignore format: a table
const watchesOf = (grace: Micros): readonly Watch[] => [
  { what: "copy-waits",     level: "warn",  find: copyWait,     isTrouble: true,  grace, repeat: "changed" },
  { what: "majority-lost",  level: "error", find: lostMajority, isTrouble: true,  grace: millis(0) },
  { what: "election-waits", level: "warn",  find: electionWait, isTrouble: true,  grace },
  { what: "not-a-member",   level: "warn",  find: notAdmitted,  isTrouble: false, grace: ADMISSION_GRACE, repeat: millis(300_000) },
];

interface Situation {
  /** When it is logged next. */
  dueAt: Instant;
  /** What was last logged; null during the grace period. */
  logged: string | null;
  why: string;
}

export class Watches implements Duty {
  readonly #context: NodeContext;
  readonly #links: Links;
  readonly #watches: readonly Watch[];
  readonly #situations = new Map<Watch, Situation>();
  /** The node was started from a copied directory, and has not caught up (src/core/raft/copied-disk.ts). */
  #isCopy = false;
  /** A committed membership has had this node since its start. */
  #wasMember = false;

  constructor(context: NodeContext, links: Links) {
    this.#context = context;
    this.#links = links;
    this.#watches = watchesOf((GRACE_TIMEOUTS * context.options.electionTimeoutMax) as Micros);
  }

  get deadline(): Instant {
    let due = NEVER;
    for (const { dueAt } of this.#situations.values()) due = earlier(due, dueAt);
    return due;
  }

  get awaitsEntries(): boolean {
    return this.#isCopy;
  }

  get trouble(): string | null {
    const shown = this.#watches.find(
      (watch) => watch.isTrouble && this.#situations.get(watch)?.logged != null,
    );
    return (shown && this.#situations.get(shown)?.why) ?? (this.#isCopy ? COPY : null);
  }

  /**
   * A node that is being added does not find itself in the first entries either. So this one must have
   * seen its removal committed, or hear from the members that they do not list it.
   */
  get isRemoved(): boolean {
    const { hasLog, state, self } = this.#context.replica;
    const isListed = hasMember(state.membership, self);
    if (this.#wasMember && !isListed && !hasMember(state.committedMembership, self)) return true;
    if (!hasLog) return false;
    for (const [{ find }, { logged }] of this.#situations)
      if (find === notAdmitted) return logged !== null;
    return false;
  }

  start(): void {
    const { options, output } = this.#context;
    this.#isCopy = options.isCopy === true;
    if (this.#isCopy)
      output.notice("warn", "data-dir-copied", { voters: awaitedOf(this.#context), why: COPY });
  }

  advance(now: Instant): void {
    const { replica, output } = this.#context;
    if (this.#isCopy && replica.raft?.isDiskCopied === false) {
      this.#isCopy = false;
      output.notice("info", "copy-caught-up", { index: replica.log.durableIndex });
    }
    this.#wasMember ||= hasMember(replica.state.committedMembership, replica.self);
    for (const watch of this.#watches) {
      const facts = watch.find(this.#context, this.#links);
      if (facts === null) this.#situations.delete(watch);
      else this.#follow(now, watch, facts);
    }
  }

  #follow(now: Instant, watch: Watch, facts: Facts): void {
    const { what, level, grace, repeat } = watch;
    const { why } = facts;
    const situation = this.#situations.get(watch) ?? {
      dueAt: after(now, grace),
      logged: null,
      why,
    };
    this.#situations.set(watch, situation);
    situation.why = why;
    const hasChanged = repeat === "changed" && (situation.logged ?? why) !== why;
    if (now < situation.dueAt && !hasChanged) return;
    this.#context.output.notice(level, what, facts);
    situation.logged = why;
    situation.dueAt = typeof repeat === "number" ? after(now, repeat) : NEVER;
  }

  checkBounds(): void {
    assertOnlyLive("situations", this.#situations.keys(), (watch) => this.#watches.includes(watch));
  }
}

function hasMember({ members }: Membership, member: MemberId | null): boolean {
  return members.some(({ id }) => id === member);
}

function awaitedOf({ replica }: NodeContext): string {
  return (replica.raft?.awaitedVoters ?? []).map(nameOf).join(", ");
}

function copyWait(context: NodeContext): Facts | null {
  const isCopy = context.options.isCopy === true && context.replica.raft?.isDiskCopied === true;
  const voters = isCopy ? awaitedOf(context) : "";
  if (voters === "") return null;
  const why =
    `the data directory is a copy, and there is no leader: this node waits for ${voters}, which may ` +
    "have records that the copy lacks. If a member is gone for good, see " +
    "docs/operate/members.md#copied-and-moved-directories";
  return { voters, why };
}

/** A majority of the voters answers with empty or other data directories. Only an operator can help. */
function lostMajority({ replica }: NodeContext, links: Links): Facts | null {
  const { raft, self, state } = replica;
  // A leader has a majority. A node that is still catching up may know only earlier members.
  if (raft?.leader != null && raft.leader !== self) return null;
  const lost = lostVoters(state.membership, links.greetings);
  return lost.length === 0 ? null : { voters: lost.join(", "), why: describeLostMajority(lost) };
}

/** The rules of this wait are in src/core/raft/peer-logs.ts. */
function electionWait({ replica: { raft } }: NodeContext, links: Links): Facts | null {
  const awaited: MemberId | null = raft?.leader === null ? raft.awaitedPeer : null;
  if (awaited === null) return null;
  const member = nameOf(awaited);
  const state = links.isUp(awaited) ? "" : "is down and ";
  const outlook = raft?.isWaitLimited
    ? `The wait ends by itself, twelve election timeouts after ${member} first connected`
    : `They are committed, so the wait has no limit. If ${member} cannot lead, see docs/operate/members.md#rolled-back-volumes`;
  const why = `the election waits for ${member}, which ${state}has entries that this node lacks. ${outlook}`;
  return { member, why };
}

/**
 * The leader knows the reason, but an operator first looks at the node that does not become ready.
 * Null if this node reaches no cluster, or is a member of one that has no leader.
 */
function notAdmitted({ options, replica }: NodeContext, links: Links): Facts | null {
  const { name, address } = options;
  const { hasLog, state, self, raft } = replica;
  if (raft?.leader !== null) return null;
  const lists = links.greetings.flatMap(({ clusterInfo }) =>
    clusterInfo?.hasLog === true ? [clusterInfo.members] : [],
  );
  if (lists.length === 0) return null;
  const isListed = lists.some((names) => names.includes(name) || names.length >= HELLO_NAMES_MAX);
  const add = `\`cairn admin add ${name} ${quoted(address)}\``;
  if (!hasLog) {
    if (!isListed) return { why: `the cluster has not added this node: run ${add}` };
    const replace = `\`cairn admin replace ${name} ${name} ${quoted(address)}\``;
    const why = `the cluster lists ${name}, but this node is empty: once there is a leader, run ${replace}`;
    return { why };
  }
  if (isListed && hasMember(state.membership, self)) return null;
  const why =
    `this node was removed from the cluster: run ${add}. If the leader refuses its old log, as it ` +
    "may with compacted topics, start it with an empty directory (in Kubernetes: delete its " +
    "volume claim and its pod)";
  return { why };
}
