// Checks the work that finds damage which no client has met. Leaders write digests. A node with a
// forged entry stops for good once it is outvoted, and no other node does.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, NodeId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import type { SegmentDigest } from "../../../src/core/entries/entry.ts";
import { baseOfStore } from "../../../src/core/log/format/file-names.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { Property } from "../violation.ts";

/** The time for a vote on a digest, in election timeouts. */
const DISPUTE_TIMEOUTS = 6;
/** The digest of a segment may be refused, or its leader may be deposed first. */
const UNDIGESTED_MAX = 8;
/** A single ordinary entry can fill such a limit of uncommitted bytes. */
const TINY_LIMIT_BYTES = 1024;

interface Forged {
  readonly node: Computer;
  readonly index: LogIndex;
  /** A leader's digest that covers the entry, and the entry that has it. */
  claim: (SegmentDigest & { readonly index: LogIndex; readonly term: number }) | null;
  /** When the node had committed that digest. */
  knownAtMs: number;
  hasStopped: boolean;
}

export class LogComparisons extends Checker {
  #forged: Forged | null = null;
  /** By place: the stores that a leader has begun since its last digest. On a full disk, it begins one many times. */
  readonly #undigested: Set<string>[] = [];

  entryForged(node: Computer, index: LogIndex): void {
    const knownAtMs = Number.POSITIVE_INFINITY;
    this.#forged = { node, index, claim: null, knownAtMs, hasStopped: false };
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (result.kind === "failed") return;
    if (operation.kind !== "create" || baseOfStore(operation.file) === null) return;
    const { place, raft, host } = node;
    // A disk that lags begins many stores in a row, and too much may be uncommitted for a digest.
    const entriesMax = this.stage.plan.options.uncommittedBytesMax < TINY_LIMIT_BYTES ? 0 : 2;
    const isCalm = raft?.role === "leader" && raft.lastIndex - raft.commitIndex <= entriesMax;
    if (!isCalm || raft.membership.voters.length < 2 || host?.log().room !== "plenty") return;
    // A leader that hands over refuses all entries, also digests.
    if (raft.transferTo !== null) return;
    this.#undigested[place] ??= new Set();
    const count = this.#undigested[place].add(operation.file).size;
    if (count > UNDIGESTED_MAX)
      this.#report("logs-compared", node, `has sealed ${count} segments`, "it sends no digest");
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message?.kind !== "append-request") return;
    const forged = this.#forged;
    for (const { control, index, term } of message.entries) {
      if (control?.kind !== "digest") continue;
      this.#undigested[from.place]?.clear();
      if (forged?.claim !== null) continue;
      const { firstIndex, lastIndex } = control;
      if (firstIndex <= forged.index && forged.index <= lastIndex)
        forged.claim = { ...control, index, term };
    }
  }

  raftChanged(node: Computer, { role, term, commitIndex }: RaftStatus): void {
    if (role !== "leader") this.#undigested[node.place]?.clear();
    const forged = this.#forged;
    if (forged?.node !== node || forged.claim?.term !== term) return;
    if (commitIndex >= forged.claim.index)
      forged.knownAtMs = Math.min(forged.knownAtMs, this.#nowMs);
  }

  noticed(node: Computer, { what }: Notice): void {
    const forged = this.#forged;
    // Both sides report a difference. Only the wrong one may stop (sim/cluster/supervisor.ts).
    if (what === "log-differs" && !this.stage.nodes.some(({ disk }) => disk.hasForeignBytes))
      this.#report("damage-real", node, "reports a difference", "no disk has foreign entries");
    if (what === "log-opened" && forged?.node === node && forged.hasStopped)
      this.#report("logs-compared", node, "was outvoted, and has stopped", "it starts again");
  }

  nodeStopped(node: Computer, how: Stopped): void {
    const isOutvoted = how.kind === "failed" && how.reason === "log-differs";
    if (isOutvoted && this.#forged?.node === node) this.#forged.hasStopped = true;
  }

  /** The fault ends, and takes the node away if it still runs. */
  diskLost(node: Computer): void {
    const forged = this.#forged;
    if (forged?.node !== node || forged.claim === null || node.raft === null) return;
    const waitedMs = Math.round(this.#nowMs - forged.knownAtMs);
    const { firstIndex } = forged.claim;
    // Trimmed entries are not compared.
    const isKept = this.stage.nodes.every(({ host }) => {
      return (host?.log().startIndex ?? Infinity) <= firstIndex;
    });
    if (
      waitedMs < DISPUTE_TIMEOUTS * this.stage.plan.options.electionTimeoutMaxMs ||
      isKept !== true
    )
      return;
    const first = `has a forged entry ${forged.index}`;
    this.#report("logs-compared", node, first, `it runs ${waitedMs} ms after the leader's digest`);
  }

  get #nowMs(): number {
    return Math.floor(this.stage.now / 1000);
  }

  #report(property: Property, { name }: Computer, first: string, second: string): void {
    const facts = [`${name} ${first}`, second];
    this.stage.report({ property, facts, at: this.stage.now, node: name });
  }
}
