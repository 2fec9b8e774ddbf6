// Checks that a node respects the limits of its options, and that a leader accepts no records for
// which the cluster has no room.

import type { NodeId } from "../../../src/core/base/ids.ts";
import { recordCount } from "../../../src/core/entries/entry.ts";
import { isBoundedMail, MAIL_CLASSES } from "../../../src/core/node/mailbox.ts";
import type { NodeHost } from "../../../src/core/node/ports.ts";
import type { RaftMessage, RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { DiskWatch } from "../disk/disk-watch.ts";
import type { GroundTruth } from "../ground-truth.ts";

/** PERF: a value that exceeds its limit does so for a while. No limit is a multiple of this. */
const TURNS_PER_CHECK = 13;
const BOUNDED_MAIL = MAIL_CLASSES.filter(isBoundedMail);

export class LimitsChecker extends Checker {
  readonly #truth: GroundTruth;
  /** By place: a leader without a majority that has room, until a reply may say otherwise. */
  readonly #blocked: (RaftStatus | null)[] = [];
  #turns = 0;

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  frameTaken({ place }: Computer, _from: NodeId, message: RaftMessage | null): void {
    if (message?.kind === "append-reply" && message.waitingIndex === undefined)
      this.#blocked[place] = null;
  }

  afterTurn(node: Computer): void {
    const { host, raft } = node;
    if (host === null) return;
    if (raft?.role === "leader") this.#checkRoom(node, host, raft);
    if (++this.#turns % TURNS_PER_CHECK > 0) return;
    const check = (what: string, count: number, countMax: number): void => {
      if (count > countMax)
        this.fail(
          "bounded",
          node,
          `${node.name} may hold ${countMax} ${what}`,
          `it holds ${count}`,
        );
    };
    const [{ options }, mail, log] = [this.stage.plan, host.mail(), host.log()];
    // Each request that waits may have its cancellation behind it, which is never refused.
    for (const kind of BOUNDED_MAIL)
      check(
        "waiting events",
        mail[kind],
        options.mailboxEventsMax * (kind.startsWith("client-") ? 2 : 1),
      );
    // Entries that are not durable have to stay in memory.
    if (log.state === "open" && log.end.index === log.durableIndex)
      check("cached bytes", log.cachedBytes, options.cacheBytesMax);
    if (raft?.role !== "leader") return;
    for (const { inFlight } of raft.peers)
      check("appends in flight", inFlight, options.appendsInFlightMax);
    // More than fits into the reserve could block the trim that frees a full disk.
    const bytesMax = Math.min(options.uncommittedBytesMax, options.reserveEntriesBytes);
    check("uncommitted bytes", uncommittedBytes(raft, this.#truth.diskOf(node.name)), bytesMax);
  }

  #checkRoom(node: Computer, host: NodeHost, raft: RaftStatus): void {
    const { peers, membership, term, endOffset } = raft;
    const before = this.#blocked[node.place];
    this.#blocked[node.place] = null;
    let full = 0;
    for (const { peer, isFull } of peers) if (isFull && membership.voters.includes(peer)) full++;
    if (2 * full < membership.voters.length) return;
    if (before?.term === term && before.membership === membership && endOffset > before.endOffset) {
      const first = `${node.name} knows that no majority has room on its disks`;
      this.fail("full-refuses", node, first, `it takes records at offset ${before.endOffset}`);
    }
    const mail = host.mail();
    if (mail["peer-control"] + mail["peer-bulk"] === 0) this.#blocked[node.place] = raft;
  }
}

/** A single batch may exceed the limit, so the first entry does not count. */
function uncommittedBytes(
  { commitIndex, durableIndex, term }: RaftStatus,
  disk: DiskWatch,
): number {
  let bytes = 0;
  for (let index = durableIndex; index > commitIndex + 1; index--) {
    const framed = disk.find(index);
    if (framed?.head.term === term && recordCount(framed.head) > 0)
      bytes += framed.end - framed.position;
  }
  return bytes;
}
