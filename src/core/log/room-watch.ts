// Tells the host whether there is room for more entries (LogRoom), and repeats the operations that
// wait on a full disk. These retries are the only thing for which the log needs time.

import { after, type Instant, type Micros, millis, NEVER } from "../base/ids.ts";
import type { Sees } from "./context.ts";
import type { Maintenance } from "./maintenance/maintenance.ts";
import type { LogRoom } from "./protocol.ts";
import type { LogWriter } from "./writer.ts";

/** Interval between attempts on a full disk. */
const RETRY_AFTER = millis(100);
/**
 * First interval between attempts to create the reserve. It doubles up to RESERVE_AFTER_MAX,
 * because even an attempt that fails takes disk space for a moment.
 */
const RESERVE_AFTER = millis(100);
const RESERVE_AFTER_MAX = millis(5000);
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;

interface RoomParts extends Sees<"lifecycle" | "space"> {
  readonly maintenance: Pick<Maintenance, "retry">;
  readonly writer: Pick<LogWriter, "backlogBytes" | "idle">;
}

export class RoomWatch {
  readonly #parts: RoomParts;
  current: LogRoom = "plenty";
  /** When a full disk is tried again; NEVER if it is not full. */
  retryAt: Instant = NEVER;
  #reserveAt = 0 as Instant;
  #reserveAfter = RESERVE_AFTER;

  constructor(parts: RoomParts) {
    this.#parts = parts;
  }

  /** PERF: called after every event of the log. */
  update(now: Instant): void {
    const { lifecycle, options, space, writer, reports } = this.#parts;
    if (!lifecycle.isOpen) {
      this.retryAt = NEVER;
      return;
    }
    const most = options.backlogBytesMax ?? BACKLOG_BYTES_MAX;
    const isCongested =
      writer.backlogBytes > (this.current === "congested" ? Math.floor(most / 2) : most);
    const enough = space.isScarce ? "scarce" : "plenty";
    const room = space.isFull ? "full" : isCongested ? "congested" : enough;
    if (room === "full" && this.retryAt === NEVER) this.retryAt = after(now, RETRY_AFTER);
    // On a full disk a busy writer creates the reserve itself, when nothing urgent waits.
    if (room === "plenty" || writer.idle) this.maybeMakeReserve();
    if (room === this.current) return;
    this.current = room;
    reports.next.room = room;
    if (room === "full" || room === "scarce") return;
    this.retryAt = NEVER;
    this.#reserveAfter = RESERVE_AFTER;
  }

  alarm(now: Instant): void {
    if (this.retryAt > now) return;
    this.retryAt = NEVER;
    const mayMakeReserve = this.#reserveAt <= now;
    if (mayMakeReserve) {
      this.#reserveAt = after(now, this.#reserveAfter);
      this.#reserveAfter = Math.min(2 * this.#reserveAfter, RESERVE_AFTER_MAX) as Micros;
    }
    this.#parts.space.retry(mayMakeReserve);
    this.#parts.maintenance.retry();
  }

  maybeMakeReserve(): void {
    const { space, runner, failed } = this.#parts;
    if (space.wantsReserve) runner.start(space.makeReserve(), failed);
  }
}
