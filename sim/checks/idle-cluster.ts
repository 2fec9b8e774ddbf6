// Checks a recovered cluster that no client uses: its term stays the same, and its nodes do no more
// than heartbeats need.

import { nameOf } from "../../src/base/cluster-members.ts";
import type { DiskOperation } from "../../src/base/disk.ts";
import type { NodeId, Term } from "../../src/base/ids.ts";
import { CATALOGUE_FILE } from "../../src/log/file-names.ts";
import type { Stopped } from "../../src/node/protocol.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer, Stage } from "../observe/observer.ts";
import type { Report } from "./violation.ts";

/** Frames per heartbeat and peer: the heartbeat, its reply, and two others. */
const FRAMES_A_HEARTBEAT = 4;
/** Turns handle one or two frames each; disk operations and alarms take one each. */
const TURNS_A_HEARTBEAT = 12;
/**
 * Additional turns and frames, for links that are still being opened and files that are still being
 * closed.
 */
const SPARE = 300;

/**
 * Additional turns for each segment that is copied without the records that nobody needs. This
 * begins long after a trim or a new record with the same key, and ends by itself.
 */
const TURNS_A_COPY = 60;

/**
 * Compaction reads the topic files for each partition, and again if the cache is too small for
 * them. These reads may take additional turns, up to this many for each block and pass on average.
 */
const READS_A_BLOCK = 8;

/**
 * Each further pass of compaction may copy a segment only to find that it has nothing to remove,
 * and reads its seal for the catalogue.
 */
const TURNS_A_LOOK = 20;

/** Scrubbing reads small stores, their headers and their sizes. */
const SCRUBBED_BYTES_A_TURN = 250;

interface Resting {
  readonly term: Term;
  frames: number;
  turns: number;
  /** Segments that were copied. */
  readonly copied: Set<string>;
  /** Stores that were read. */
  readonly stores: Set<string>;
  /** Blocks of topic files that were read, and the number of these reads. */
  readonly blocks: Set<string>;
  reads: number;
  /** The size of `copied` at the end of each pass. A pass that copies nothing new adds none. */
  readonly passes: Set<number>;
}

export class IdleCluster {
  readonly #stage: Stage;
  readonly #report: Report;
  /** The state of each node when the cluster had recovered; null until then. */
  #resting: Map<NodeId, Resting> | null = null;
  #since = 0;
  /** The leader is a node whose disk hangs. It still has to step down. */
  #isLedFromOutside = false;
  /** Disks are full. An operator still makes room, and a leader with a full disk hands over. */
  #areDisksFull = false;
  /** A member has found old damage and started again. It opens its log, and peers refill it. */
  #hasRestarted = false;
  /**
   * Nodes that have found old damage, each with the term whose leader may have to go because of it.
   * A node is forgotten if it has a leader again before the cluster has recovered.
   */
  readonly #endedTerms = new Map<NodeId, Term>();

  constructor(stage: Stage, report: Report) {
    this.#stage = stage;
    this.#report = report;
  }

  recovered(): void {
    this.#since = this.#stage.now;
    this.#resting = new Map();
    const members = this.#members();
    this.#isLedFromOutside = this.#stage.nodes.some(({ raft, isOutside }) => {
      return isOutside && raft?.role === "leader";
    });
    this.#areDisksFull = this.#stage.nodes.some(({ host }) => host?.status().disk.room === "full");
    for (const { name, raft, isLost, isOutside } of this.#stage.nodes)
      if (raft !== null && !isLost && !isOutside && (members?.has(name) ?? true))
        this.#resting.set(name, {
          term: raft.term,
          frames: 0,
          turns: 0,
          copied: new Set(),
          stores: new Set(),
          blocks: new Set(),
          reads: 0,
          passes: new Set(),
        });
  }

  #leader(): RaftStatus | null {
    let leader: RaftStatus | null = null;
    for (const { raft } of this.#stage.nodes)
      if (raft?.role === "leader" && raft.term > (leader?.term ?? 0)) leader = raft;
    return leader;
  }

  /** Removed nodes are not checked. Null while there is no leader. */
  #members(): ReadonlySet<NodeId> | null {
    const leader = this.#leader();
    return leader === null ? null : new Set(leader.membership.members.map(({ id }) => nameOf(id)));
  }

  /** A disk had no room for a change. */
  diskFull(): void {
    this.#areDisksFull = true;
  }

  nodeStarted({ name }: Computer): void {
    this.#hasRestarted ||= this.#resting?.has(name) === true;
  }

  /** A stop because of damage ends the term only if the node leads, or the leader needs it. */
  nodeStopped({ name, disk, raft: own }: Computer, how: Stopped): void {
    const leader = this.#leader();
    if (leader === null || how.kind !== "failed" || !how.why.includes("damaged")) return;
    if (!disk.isDamaged) return;
    const others = this.#stage.nodes.filter((node) => node.name !== name && !node.isOutside);
    const { voters, outgoing } = leader.membership;
    const isNeeded = [voters, outgoing].some((half) => {
      const left = half.filter((voter) => others.some(({ raft }) => raft?.self === voter));
      return half.length > 0 && 2 * left.length <= half.length;
    });
    if (own?.self === leader.self || isNeeded) this.#endedTerms.set(name, leader.term);
  }

  /** A leader hands over when it finds a corrupt entry. */
  #followDamage({ name, raft, disk }: Computer): void {
    if (raft === null) return;
    if (raft.role === "leader" && raft.isHoled && disk.isDamaged)
      this.#endedTerms.set(name, raft.term);
    else if (this.#resting === null && raft.leader !== null && raft.transferTo === null)
      this.#endedTerms.delete(name);
  }

  sent({ name }: Computer): void {
    const resting = this.#resting?.get(name);
    if (resting !== undefined) resting.frames++;
  }

  renamed({ name }: Computer, { from, to }: Extract<DiskOperation, { kind: "rename" }>): void {
    const resting = this.#resting?.get(name);
    if (from.endsWith(".store.tmp")) resting?.copied.add(to);
    // Compaction needs several passes if the keys do not fit into its memory at once.
    else if (to === CATALOGUE_FILE) resting?.passes.add(resting.copied.size);
  }

  read({ name }: Computer, file: string, position: number): void {
    const resting = this.#resting?.get(name);
    if (file.endsWith(".store")) resting?.stores.add(file);
    if (resting === undefined || !file.endsWith(".topics")) return;
    resting.blocks.add(`${file} ${position}`);
    resting.reads++;
  }

  afterTurn(node: Computer): void {
    const { name, raft } = node;
    this.#followDamage(node);
    const resting = this.#resting?.get(name);
    if (resting === undefined) return;
    resting.turns++;
    if (raft === null || raft.term === resting.term) return;
    if (this.#isLedFromOutside || this.#areDisksFull) return;
    if ([...this.#endedTerms.values()].some((term) => term >= resting.term)) return;
    const first = `${name} was in term ${resting.term} when the cluster had recovered`;
    const facts = [first, `without any fault since then, it is in term ${raft.term}`] as const;
    this.#report({ property: "stable-when-healed", facts, node: name });
  }

  atEnd(): void {
    if (this.#hasRestarted) return;
    const { plan, now } = this.#stage;
    const heartbeats = (now - this.#since) / (plan.options.heartbeatIntervalMs * 1000);
    const most = (each: number) => Math.ceil(heartbeats * (plan.nodes - 1) * each) + SPARE;
    const { scrubBytesPerSecond, scrubEveryMs } = plan.options;
    const scrubbedBytes = (scrubBytesPerSecond * (now - this.#since)) / 1e6;
    const scrubbing = scrubEveryMs < 10_000 ? Math.ceil(scrubbedBytes / SCRUBBED_BYTES_A_TURN) : 0;
    for (const [name, { frames, turns, copied, stores, blocks, reads, passes }] of this.#resting ??
      []) {
      this.#check(name, "frames", frames, most(FRAMES_A_HEARTBEAT));
      const further = Math.max(0, passes.size - 1);
      const readsMax = READS_A_BLOCK * blocks.size * (1 + further);
      const looking = TURNS_A_LOOK * stores.size * further;
      const compacting = TURNS_A_COPY * copied.size + looking + Math.min(reads, readsMax);
      this.#check(name, "turns", turns, most(TURNS_A_HEARTBEAT) + compacting + scrubbing);
    }
  }

  #check(node: NodeId, what: string, count: number, countMax: number): void {
    if (count <= countMax) return;
    const spanMs = Math.floor((this.#stage.now - this.#since) / 1000);
    const first = `${node} was idle for ${spanMs} ms, for which ${countMax} ${what} are enough`;
    const facts = [first, `it took ${count} ${what}`] as const;
    this.#report({ property: "quiet-when-idle", facts, node });
  }
}
