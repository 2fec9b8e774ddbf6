// Serves the downloads of peers (download.ts), one for each. An upload pins the archive, so that all
// of its frames fit the summary that it has offered. The next part is read while the last ones are
// on the network or wait for the receiver's disk.
//
// Invariants: frames are sent only under the pin, and only committed ones. Each part continues the
// one before it, and at most WINDOW_PARTS are unacknowledged.

import { assert, assertAtMost } from "../../base/assert.ts";
import {
  after,
  earlier,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
  type PartitionId,
} from "../../base/ids.ts";
import type { Prng } from "../../base/prng.ts";
import type { ArchiveGap } from "../../log/archive/gaps.ts";
import type { ArchiveSummary, StartOf } from "../../log/archive/summary.ts";
import type { LogRead } from "../../log/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Live } from "../live.ts";
import { WINDOW_PARTS } from "../wire/snapshot-wire.ts";
import type { TransferMessage } from "../wire/transfer-wire.ts";
import type { PeerPayload } from "../wire/wire.ts";
import { type SendTransfer, SILENCES_MAX } from "./download.ts";
import type { PinBudget, PinLease } from "./pin-budget.ts";
import type { Snapshots } from "./snapshots.ts";
import { Window } from "./window.ts";

const PART_BYTES = 1024 * 1024;
/** Parts are large, so an upload does not begin with a full window. */
const FIRST_WINDOW_PARTS = 2;

/** Which frames are sent. Without `startOf`, all that the archive has. */
export interface FrameSource {
  readonly summary: ArchiveSummary;
  readonly startOf?: StartOf;
  /** The receiver repairs a hole, and needs only the frames that are listed under this id. */
  readonly only?: PartitionId | undefined;
}

interface Upload extends FrameSource {
  readonly to: MemberId;
  readonly ids: Pick<TransferMessage, "download" | "upload">;
  readonly lease: PinLease;
  /** The frames in (sent, last] are still to be sent. */
  sent: LogIndex;
  last: LogIndex;
  /** Where the unacknowledged parts end. */
  inFlight: LogIndex[];
  /** Null until the receiver has requested a range. */
  window: Window | null;
  isReading: boolean;
  expiresAt: Instant;
}

export class Uploads implements Duty {
  readonly #context: NodeContext;
  readonly #send: SendTransfer;
  readonly #pins: PinBudget;
  readonly #snapshots: Pick<Snapshots, "takeFrames" | "keepAlive">;
  readonly #prng: Prng;
  readonly #uploads = new Map<MemberId, Upload>();

  constructor(
    context: NodeContext,
    send: SendTransfer,
    pins: PinBudget,
    snapshots: Pick<Snapshots, "takeFrames" | "keepAlive">,
  ) {
    this.#context = context;
    this.#send = send;
    this.#pins = pins;
    this.#snapshots = snapshots;
    this.#prng = context.prng.fork("node.uploads");
  }

  get deadline(): Instant {
    let due = NEVER;
    for (const { expiresAt } of this.#uploads.values()) due = earlier(due, expiresAt);
    return due;
  }

  /** The index up to which frames were sent to a peer that is downloading; else 0. */
  sentTo(peer: MemberId): number {
    const upload = this.#uploads.get(peer);
    return upload === undefined || upload.window === null ? 0 : upload.sent;
  }

  alarm(now: Instant): void {
    for (const upload of this.#uploads.values()) if (upload.expiresAt <= now) this.#refuse(upload);
  }

  stop(): void {
    this.#uploads.clear();
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind !== "transfer") return;
    const { message } = payload;
    const { kind } = message;
    if (kind === "offer" || kind === "part" || kind === "refusal") return;
    const isOpening = kind.startsWith("open");
    const upload = isOpening ? this.#open(now, from, message) : this.#uploads.get(from);
    if (upload === undefined || (!isOpening && upload.ids.upload !== message.upload)) {
      if (kind !== "close") this.#send(from, { ...message, kind: "refusal" });
      return;
    }
    const { electionTimeoutMax } = this.#context.options;
    upload.expiresAt = after(now, (SILENCES_MAX * electionTimeoutMax) as Micros);
    if (upload.startOf !== undefined) this.#snapshots.keepAlive(now, from);
    if (isOpening) this.#reply(upload, { kind: "offer", summary: upload.summary });
    else if (kind === "close") this.#end(upload);
    else this.#continue(now, upload, message);
  }

  #open(now: Instant, to: MemberId, message: TransferMessage): Upload | undefined {
    const { download, last } = message;
    const known = this.#uploads.get(to);
    if (known?.ids.download === download) return known;
    const source = this.#sourceFor(now, to, message);
    const lease = source && this.#pins.lease(now, () => this.#refuse(upload));
    if (source === null || lease === null) return undefined;
    known?.lease.release();
    const ids = { download, upload: this.#prng.between(1, 0x8000_0000) };
    const idle = { sent: last, last, inFlight: [], window: null, isReading: false, expiresAt: now };
    const upload: Upload = { ...source, ...idle, to, ids, lease };
    this.#uploads.set(to, upload);
    return upload;
  }

  #sourceFor(now: Instant, to: MemberId, message: TransferMessage): FrameSource | null {
    const { kind, after: before, last, only } = message;
    const { log, checkpoints } = this.#context.replica;
    if (kind === "open-snapshot") {
      // The receiver refuses a checkpoint that is older than a merge, as after a newer one was lost.
      if (log.summary.asOf > last) checkpoints.take();
      return this.#snapshots.takeFrames(now, to, last);
    }
    // A refill serves entries that are still in the log here.
    if (kind === "open-start" && log.start.index <= Math.max(before, log.origin.index)) return null;
    const isLost = log.archiveGaps.some((gap) => prevents(gap, message));
    return isLost || last > checkpoints.stableIndex ? null : { summary: log.summary, only };
  }

  #continue(now: Instant, upload: Upload, { kind, after: written, last }: TransferMessage): void {
    if (last > this.#context.replica.state.committed.index) {
      this.#refuse(upload);
      return;
    }
    if (kind === "request") {
      // The receiver repeats its request only after a loss.
      upload.window?.lost();
      upload.window ??= new Window(FIRST_WINDOW_PARTS);
      Object.assign(upload, { sent: written, last, inFlight: [] });
    }
    if (kind === "ack") upload.window?.acknowledged();
    if (kind === "ack" && upload.startOf !== undefined)
      this.#context.replica.consult(now, { kind: "snapshot-advanced", peer: upload.to });
    if (kind === "probe") this.#reply(upload, { kind: "part" });
    upload.inFlight = upload.inFlight.filter((end) => end > written);
    if (written > upload.sent) upload.sent = written;
    this.#maybeRead(now, upload);
  }

  #maybeRead(now: Instant, upload: Upload): void {
    const { sent, last: lastIndex, startOf, only, inFlight, window } = upload;
    if (upload.isReading || sent >= lastIndex || inFlight.length >= (window?.parts ?? 0)) return;
    const { replica, options, duties } = this.#context;
    const from = { kind: "kept", after: sent, startOf, only } as const;
    const bytesMax = options.refillBytesMax ?? PART_BYTES;
    upload.isReading = true;
    replica.read(now, { from, lastIndex, bytesMax }, (read, then) => {
      upload.isReading = false;
      if (this.#uploads.get(upload.to) !== upload) return;
      duties.wake();
      if (upload.sent === sent) this.#onRead(then, upload, read);
      else this.#maybeRead(then, upload);
    });
  }

  #onRead(now: Instant, upload: Upload, read: LogRead): void {
    const { replica, output } = this.#context;
    if (read.kind === "failed") {
      // Delays the refusal, which would overtake the parts in flight. The receiver needs those even if
      // another peer sends the rest.
      if (upload.only !== undefined && upload.inFlight.length > 0) return;
      output.notice("warn", "archive-not-sent", { peer: upload.to, why: read.fault.code });
      // This node may have to repair its own archive, which it cannot while that is pinned.
      this.#pins.interrupt(now);
    } else if (!isStillTrue(upload.summary, replica.log.summary)) this.#pins.interrupt(now);
    else {
      const { entries, through: last = upload.sent } = read;
      const isWithin = entries.every(({ index }) => upload.sent < index && index <= last);
      assert(isWithin && last >= upload.sent, "a part continues the last one", upload.sent, last);
      assert(last <= replica.state.committed.index, "only committed frames are sent", last);
      assert(this.#pins.holds(upload.lease), "frames are sent from a pinned archive");
      assert(upload.inFlight.length < WINDOW_PARTS, "an upload keeps to its window");
      this.#reply(upload, { kind: "part", last, entries });
      upload.sent = last;
      upload.inFlight.push(last);
      this.#maybeRead(now, upload);
    }
  }

  #refuse(upload: Upload): void {
    this.#reply(upload, { kind: "refusal" });
    this.#end(upload);
  }

  #end({ to, lease }: Upload): void {
    this.#uploads.delete(to);
    lease.release();
  }

  #reply(
    { to, ids, sent }: Upload,
    own: Partial<TransferMessage> & Pick<TransferMessage, "kind">,
  ): void {
    this.#send(to, { ...ids, after: sent, last: sent, ...own });
  }

  checkBounds(live: Live): void {
    assertAtMost("uploads", this.#uploads, 2 * live.nodeCount);
  }
}

/**
 * Whether this node's own gap keeps it from serving a repair. Part of a hole is useful, but a file must
 * be sent whole.
 */
function prevents(gap: ArchiveGap, { after: before, last, only }: TransferMessage): boolean {
  if (only === undefined) return gap.after < last && before < gap.last;
  const lacksThem = gap.isUnsound !== true && (gap.only ?? only) === only;
  return lacksThem && gap.after <= before && before < gap.last;
}

/** Whether the archive has neither lost nor regained records since it was offered. */
function isStillTrue(offered: ArchiveSummary, now: ArchiveSummary): boolean {
  if (now.asOf > offered.asOf || now.origin.index > offered.origin.index) return false;
  const marks = new Map(offered.marks.map((mark) => [mark.id, mark]));
  return now.marks.every((mark) => {
    const { purgedTo = 0, cleanTo = 0 } = marks.get(mark.id) ?? {};
    return mark.purgedTo <= purgedTo && mark.cleanTo >= cleanTo;
  });
}
