// Finds the expected events of processes, of Raft and of the log.

import type { DiskOperation } from "../../src/core/base/disk.ts";
import { concat } from "../../src/core/base/encoding/bytes.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { HARD_STATE_FILE } from "../../src/core/log/format/file-names.ts";
import { decodeFrame, FRAME_LIMITS, paddedLength } from "../../src/core/log/format/frame.ts";
import type { Stopped } from "../../src/core/node/protocol.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import type { HistoryCall } from "../clients/history.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import type { PlannedFault } from "../plan/plan.ts";
import type { CrashKind } from "../world/disk-view.ts";
import type { ExpectedEventLog } from "./event-log.ts";

/** No scenario appends so many records, so only the gap of a restore explains such an offset. */
const FAR_OFFSET = 1000;

export class NodeEvents implements Observer {
  readonly #log: ExpectedEventLog;
  readonly #leaders = new Set<Computer>();
  /** The nodes that have had a reply to an append. */
  readonly #answered = new Set<Computer>();
  readonly #holed = new Set<Computer>();
  readonly #unsyncedVotes = new Set<Computer>();
  /** The term of each written entry, by node and index. */
  readonly #terms = new Map<string, number>();
  #nodes: readonly Computer[] = [];

  constructor(log: ExpectedEventLog) {
    this.#log = log;
  }

  attach({ nodes }: Stage): void {
    this.#nodes = nodes;
  }

  mishapBegan({ kind }: PlannedFault): void {
    this.#log.add(null, "begins", kind);
  }

  nodeStarted(node: Computer): void {
    this.#log.add(node, "starts");
  }

  nodeCrashed(node: Computer, kind: CrashKind): void {
    this.#log.add(node, "crashes");
    if (this.#unsyncedVotes.delete(node) && kind === "power") this.#log.add(node, "loses-vote");
  }

  nodeStopped(node: Computer, how: Stopped): void {
    this.#log.add(node, "stops", how.kind === "failed" ? how.why : how.kind);
  }

  noticed(node: Computer, { what, facts }: Notice): void {
    this.#log.add(node, "logs", what);
    if (what === "condition-began") this.#log.add(node, "suffers", String(facts["condition"]));
    if (what.startsWith("peer-link-") && String(facts["why"]).includes("another cluster"))
      this.#log.addOnce(node, "meets-stranger");
    if (what === "log-has-holes") this.#holed.add(node);
    if (what === "holes-filled") this.#holed.delete(node);
    if (what === "became-leader" && this.#holed.size > 0) this.#log.add(node, "leads-beside-hole");
  }

  afterTurn(node: Computer): void {
    const { raft } = node;
    if (raft?.role !== "leader") {
      if (this.#leaders.delete(node) && node.host?.status().state === "poisoned")
        this.#log.add(node, "quits-poisoned");
      return;
    }
    this.#leaders.add(node);
    const hasNewer = this.#nodes.some(
      (other) => other.raft?.role === "leader" && other.raft.term > raft.term,
    );
    if (hasNewer && raft.lastIndex > raft.commitIndex) this.#log.addOnce(node, "leads-stale");
  }

  frameTaken(node: Computer, _from: string, message: RaftMessage | null): void {
    if (node.raft?.role !== "leader" || message?.kind !== "append-reply") return;
    if (!this.#answered.has(node) && message.conflict !== null)
      this.#log.add(node, "is-refused-first");
    this.#answered.add(node);
  }

  operationSubmitted(node: Computer, operation: DiskOperation): void {
    if (operation.kind !== "write-at") return;
    if (operation.file === HARD_STATE_FILE) this.#unsyncedVotes.add(node);
    else for (const entry of decodeEntries(concat(operation.parts))) this.#wrote(node, entry);
  }

  operationCompleted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "sync" && operation.file === HARD_STATE_FILE)
      this.#unsyncedVotes.delete(node);
  }

  offered(node: Computer, { kind }: ShortRequest): void {
    this.#log.add(node, "is-asked", kind);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (answer.kind === "fault") this.#log.add(node, "refuses", answer.fault.code);
  }

  returned({ facts }: HistoryCall): void {
    if (facts?.kind === "fault") this.#log.add(null, "fails", facts.code);
  }

  #wrote(node: Computer, { kind, index, term, control }: EntryHead): void {
    if (kind === "marker") return;
    if (control?.kind === "group" && control.change.kind === "commit")
      for (const { partition, offset } of control.change.offsets)
        if (offset >= FAR_OFFSET) this.#log.addOnce(null, "commits-past-gap", partition);
    const key = `${node.name} ${index}`;
    if ((this.#terms.get(key) ?? term) !== term) this.#log.addOnce(node, "replaces-entries");
    this.#terms.set(key, term);
  }
}

/** The entries of a gathered write; none if it is something else. */
function* decodeEntries(bytes: Uint8Array): Iterable<EntryHead> {
  for (let at = 0; at < bytes.length;) {
    const decoded = decodeFrame(bytes, at, FRAME_LIMITS);
    if (decoded.kind !== "entry") return;
    yield decoded.entry;
    at += paddedLength(decoded.length);
  }
}
