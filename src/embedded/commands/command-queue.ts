// The commands of a member that wait for the next batch.

import type { BatchBounds } from "../../api/service/appends/message-limits.ts";
import { CairnError } from "../../client/errors.ts";
import type { RequestAttempts } from "../attempts.ts";
import { WaitingCall } from "../waiting-calls.ts";
import { type EncodedCommand, RECORD_OVERHEAD_BYTES } from "./batch.ts";

const QUEUE_BYTES_MAX = 32 * 1024 * 1024;
/** Each member applies a batch in one step. */
const BATCH_BYTES_MAX = 512 * 1024;

export class WaitingCommand extends WaitingCall implements EncodedCommand {
  readonly value: Uint8Array;
  readonly key: Uint8Array | null;
  readonly bytes: number;
  /** Its present batch may be in the log. */
  isSent = false;
  /** An earlier batch may have brought it into the log. */
  wasSent = false;
  readonly #attempts: RequestAttempts;

  constructor(value: Uint8Array, key: Uint8Array | null, attempts: RequestAttempts) {
    super();
    this.value = value;
    this.key = key;
    this.bytes = value.length + (key?.length ?? 0) + RECORD_OVERHEAD_BYTES;
    this.#attempts = attempts;
  }

  giveUp({ code, message, cause }: CairnError): void {
    const isOutcomeUnknown = this.isSent || this.wasSent;
    const why = code === "deadline-exceeded" ? message + this.#attempts.obstacle : message;
    const outcome = isOutcomeUnknown ? "may still take effect" : "had no effect";
    this.reject(
      new CairnError(code, `${why}; the command ${outcome}`, { cause, isOutcomeUnknown }),
    );
  }
}

export class CommandQueue {
  #commands: WaitingCommand[] = [];
  /** It includes the commands whose callers have given up, until they are dropped. */
  #bytes = 0;
  #sweptAtMs = -Infinity;

  /** Throws if the command is too large, or the queue is full. */
  checkSize({ bytes }: WaitingCommand, { recordBytesMax }: BatchBounds): void {
    if (bytes > recordBytesMax) {
      const [size, most] = [bytes, recordBytesMax].map((each) => each - RECORD_OVERHEAD_BYTES);
      throw new CairnError(
        "record-too-large",
        `the command has ${size} bytes, the most is ${most}`,
      );
    }
    if (this.#bytes < QUEUE_BYTES_MAX) return;
    if (performance.now() - this.#sweptAtMs > 100) {
      this.#sweptAtMs = performance.now();
      this.putBack([]);
    }
    if (this.#bytes < QUEUE_BYTES_MAX) return;
    const why = "32 MiB of commands wait already: await some before you submit more";
    throw new CairnError("overloaded", why, { retryAfterMs: 100 });
  }

  add(command: WaitingCommand): void {
    this.#commands.push(command);
    this.#bytes += command.bytes;
  }

  /** Puts commands in front, and drops all that have ended. */
  putBack(commands: readonly WaitingCommand[]): void {
    this.#commands = commands.concat(this.#commands).filter(({ isSettled }) => !isSettled);
    this.#bytes = this.#commands.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The first commands that fit into a batch. */
  take({ batchBytesMax }: BatchBounds): WaitingCommand[] {
    const taken: WaitingCommand[] = [];
    let [count, bytesLeft] = [0, Math.min(batchBytesMax, BATCH_BYTES_MAX)];
    for (const command of this.#commands) {
      if (!command.isSettled) {
        if (command.bytes > bytesLeft && taken.length > 0) break;
        taken.push(command);
        bytesLeft -= command.bytes;
      }
      this.#bytes -= command.bytes;
      count++;
    }
    this.#commands.splice(0, count);
    return taken;
  }
}
