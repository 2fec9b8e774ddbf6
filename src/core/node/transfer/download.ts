// Fetches the kept frames of a range of indexes from one peer into the archive. Snapshots and
// repairs both use it. The log decides which range it needs, and remembers what is durable, so a
// later download continues where this one ended, from any peer.
//
//   receiver                           sender (uploads.ts)
//     | -- open -------------------------> |   pins its files
//     | <---------------- offer: summary - |   or a refusal, at any time
//     | -- request: range ---------------> |
//     | <------- parts within the window - |
//     | -- ack: written up to here ------> |
//     | -- close ------------------------> |
//
// After a silence the receiver probes, and the sender answers with an empty part behind those that
// it has sent. Only a gap before that part proves a loss, so a slow connection carries nothing twice.
//
// Invariant: the receiver acknowledges only frames that its log has taken, without a gap, and the
// end of the range stays as it was requested. No message of a peer can fail an assertion.

import { assert, assertAtMost } from "../../base/assert.ts";
import {
  after,
  type Instant,
  type LogIndex,
  type MemberId,
  type Micros,
  NEVER,
} from "../../base/ids.ts";
import type { ArchiveGap } from "../../log/archive/gaps.ts";
import type { ArchiveSummary, IndexRange } from "../../log/archive/summary.ts";
import type { FramesTarget, LogBase } from "../../log/protocol.ts";
import type { Replica } from "../replica.ts";
import { WINDOW_PARTS } from "../wire/snapshot-wire.ts";
import type { TransferMessage } from "../wire/transfer-wire.ts";

/** Either end gives up after this many timeouts without a message. */
export const SILENCES_MAX = 6;

export type SendTransfer = (to: MemberId, message: TransferMessage) => void;

export interface DownloadOptions {
  readonly id: number;
  readonly from: MemberId;
  readonly opening: Extract<TransferMessage["kind"], `open-${string}`>;
  readonly range: ArchiveGap;
  /** Called when the offer arrives. */
  readonly target: (offered: ArchiveSummary) => FramesTarget;
  readonly timeout: Micros;
}

export class Download {
  readonly options: DownloadOptions;
  readonly #replica: Pick<Replica, "receiveFrames">;
  readonly #sendTo: SendTransfer;
  #phase: "opening" | "beginning" | "receiving" | "done" | "failed" = "opening";
  #upload = 0;
  /** What the log has not written yet. */
  #wanted: IndexRange;
  /** Everything up to here was handed to the log. */
  #taken: LogIndex;
  /** Parts that have overtaken an earlier one, ascending. */
  #early: TransferMessage[] = [];
  #deadline: Instant;
  #silences = 0;
  #bytes = 0;
  #lackedRoom = false;

  constructor(
    now: Instant,
    options: DownloadOptions,
    replica: Pick<Replica, "receiveFrames">,
    send: SendTransfer,
  ) {
    this.options = options;
    this.#replica = replica;
    this.#sendTo = send;
    this.#wanted = options.range;
    this.#taken = options.range.after;
    this.#deadline = after(now, options.timeout);
    this.#send(options.opening);
  }

  /** Null while it runs. */
  get outcome(): "done" | "failed" | null {
    return this.#phase === "done" || this.#phase === "failed" ? this.#phase : null;
  }

  get deadline(): Instant {
    return this.outcome === null ? this.#deadline : NEVER;
  }

  /** The size of the frames that were handed to the log. */
  get bytes(): number {
    return this.#bytes;
  }

  get lackedRoom(): boolean {
    return this.#lackedRoom;
  }

  alarm(now: Instant): void {
    if (now < this.deadline) return;
    this.#deadline = after(now, this.options.timeout);
    if (++this.#silences >= SILENCES_MAX) this.cancel();
    else this.#send(this.#phase === "opening" ? this.options.opening : "probe");
  }

  cancel(): void {
    this.#end("failed");
  }

  received(now: Instant, from: MemberId, message: TransferMessage): void {
    if (from !== this.options.from || message.download !== this.options.id) return;
    const { kind, upload, summary } = message;
    if (this.#phase === "opening" && summary !== undefined) {
      this.#phase = "beginning";
      this.#upload = upload;
      const event = {
        kind: "begin-frames",
        summary,
        target: this.options.target(summary),
      } as const;
      this.#replica.receiveFrames(now, event, (answer) => this.#written(answer));
    }
    if (upload !== this.#upload) return;
    this.#silences = 0;
    this.#deadline = after(now, this.options.timeout);
    if (kind === "refusal") this.cancel();
    else if (kind === "part" && this.#phase === "receiving") this.#partReceived(now, message);
  }

  #partReceived(now: Instant, part: TransferMessage): void {
    if (part.after === part.last) {
      // Parts were lost, or the request was. The log finishes first, which bounds what waits for it.
      if (part.last !== this.#taken && this.#taken === this.#wanted.after) this.#send("request");
      return;
    }
    const parts = [...this.#early, part].sort((a, b) => a.after - b.after);
    for (const { after: before, last: through, entries: all = [] } of parts) {
      const taken = this.#taken;
      if (before > taken || through <= taken || through > this.#wanted.last) continue;
      const entries = before === taken ? all : all.filter(({ index }) => index > taken);
      for (const { frame } of entries) this.#bytes += frame.length;
      this.#taken = through;
      const event = { kind: "frames", after: taken, through, entries } as const;
      this.#replica.receiveFrames(now, event, (answer) => this.#written(answer));
    }
    this.#early = parts.filter((each) => each.after > this.#taken).slice(0, WINDOW_PARTS);
  }

  #written(answer: LogBase): void {
    if (this.outcome !== null) return;
    this.#lackedRoom = answer.kind === "failed" && answer.fault.code === "disk-full";
    if (answer.kind !== "frames" || answer.wanted === null) {
      this.#end(answer.kind === "frames" ? "done" : "failed");
      return;
    }
    const isFirst = this.#phase === "beginning";
    if (!isFirst) {
      const { after: written, last } = answer.wanted;
      assert(last === this.#wanted.last, "a download keeps the end of its range", last);
      assert(written <= this.#taken, "only frames that arrived are acknowledged", written);
    }
    this.#phase = "receiving";
    this.#wanted = answer.wanted;
    if (isFirst) this.#taken = answer.wanted.after;
    this.#send(isFirst ? "request" : "ack");
  }

  #end(outcome: "done" | "failed"): void {
    if (this.outcome !== null) return;
    this.#phase = outcome;
    this.#send("close");
  }

  #send(kind: TransferMessage["kind"]): void {
    const { from, id: download, range } = this.options;
    const { after, last } = this.#wanted;
    const message = { after, last, kind, download, upload: this.#upload };
    this.#sendTo(from, kind === "open-repair" ? { ...message, only: range.only } : message);
  }

  checkBounds(): void {
    assertAtMost("early parts", this.#early, WINDOW_PARTS);
  }
}
