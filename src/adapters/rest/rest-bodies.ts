// Reads the bodies of REST requests within their limits, and unpacks gzip.

import type { IncomingMessage, ServerResponse } from "node:http";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import { BUSY_RETRY_MS } from "../../api/service/in-flight.ts";
import { assertSum } from "../../api/service/memory/budget.ts";
import { TransferPace } from "../../api/service/memory/pace.ts";
import type { Fault } from "../../core/base/faults.ts";
import { HttpRefusal, MALFORMED, TOO_LARGE, UNIMPLEMENTED } from "./rest-answers.ts";

export interface BodyLimits {
  /** The largest body, also after it was unpacked. */
  readonly bodyBytesMax: number;
  /** The limit of records that `bodyBytesMax` follows from. */
  readonly recordBytesMax?: number;
  /** The most bytes of all bodies that are being read. */
  readonly bodiesBytesMax: number;
}

const unpack = promisify(gunzip);
const nowMicros = (): number => performance.now() * 1000;

interface Arriving {
  readonly pace: TransferPace;
  readonly parts: Buffer[];
  bytes: number;
  /** Frees its memory, and ends the wait for it. */
  end(outcome: Buffer | Fault | HttpRefusal): void;
}

export class BodyReader {
  readonly #limits: BodyLimits;
  /** The setting that limits one body, with its value. */
  readonly #setting: readonly [name: string, bytes: number];
  /** The oldest first. */
  readonly #arriving = new Set<Arriving>();
  #bytes = 0;
  /** The bytes of the bodies that are being decompressed or used. */
  #heldBytes = 0;

  constructor({ bodyBytesMax, bodiesBytesMax, recordBytesMax = bodyBytesMax }: BodyLimits) {
    this.#limits = { bodyBytesMax: Math.min(bodyBytesMax, bodiesBytesMax), bodiesBytesMax };
    this.#setting =
      bodiesBytesMax < bodyBytesMax
        ? ["rest-body-bytes", bodiesBytesMax]
        : ["record-bytes-max", recordBytesMax];
  }

  /** The memory of the bodies that are being received, decompressed or used. */
  get bytes(): number {
    return this.#bytes + this.#heldBytes;
  }

  /** Reads the body and passes it to `use`. Its memory is counted until `use` ends, which may wait for a leader. */
  async read<Result>(
    request: IncomingMessage,
    response: ServerResponse,
    use: (body: Buffer) => Promise<Result>,
  ): Promise<Result | Fault | HttpRefusal> {
    const body = await this.#readWhole(request, response);
    if (!Buffer.isBuffer(body)) return body;
    this.#heldBytes += body.length;
    try {
      return await use(body);
    } finally {
      this.#heldBytes -= body.length;
    }
  }

  #readWhole(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<Buffer | Fault | HttpRefusal> | HttpRefusal {
    const coding = (request.headers["content-encoding"] ?? "identity").toLowerCase();
    const isPacked = coding === "gzip" || coding === "x-gzip";
    if (!isPacked && coding !== "identity") {
      const message = `content-encoding ${coding} is not supported: use gzip or none`;
      return new HttpRefusal(415, UNIMPLEMENTED, message, { "accept-encoding": "gzip" });
    }
    const length = Number(request.headers["content-length"] ?? 0);
    if (length > this.#limits.bodyBytesMax) return this.#tooLarge(`is ${length} bytes long`);
    // The client sends the body only now, if it asked first.
    if (request.headers.expect !== undefined && request.httpVersion === "1.1") {
      response.writeContinue();
    }
    const received = this.#receive(request);
    if (!isPacked) return received;
    return received.then((body) => (Buffer.isBuffer(body) ? this.#unpack(body) : body));
  }

  #receive(request: IncomingMessage): Promise<Buffer | Fault | HttpRefusal> {
    return new Promise((resolve) => {
      const take = (part: Buffer): void => {
        body.pace.moved(part.length, nowMicros());
        if (body.bytes + part.length > this.#limits.bodyBytesMax)
          body.end(this.#tooLarge("is too long"));
        else if (!this.#makeRoom(part.length, body)) body.end(BUSY);
        else {
          body.parts.push(part);
          body.bytes += part.length;
          this.#bytes += part.length;
        }
      };
      const body: Arriving = {
        pace: new TransferPace(nowMicros()),
        parts: [],
        bytes: 0,
        end: (outcome) => {
          if (!this.#arriving.delete(body)) return;
          // The request must not be destroyed: the answer uses the same socket.
          request.off("data", take).pause();
          this.#bytes -= body.bytes;
          assertSum(this.#bytes, this.#arriving.size);
          body.parts.length = 0;
          resolve(outcome);
        },
      };
      this.#arriving.add(body);
      request.on("data", take);
      request.on("end", () => body.end(Buffer.concat(body.parts)));
      // A request closes without an end if its client goes away. That may have happened already.
      request.on("close", () => body.end(CANCELLED));
      if (request.destroyed) body.end(CANCELLED);
    });
  }

  /**
   * Slow bodies give way, the newest first: the oldest are nearest to their end or to their
   * timeout.
   */
  #makeRoom(bytes: number, body?: Arriving): boolean {
    const hasRoom = (): boolean =>
      this.#bytes + this.#heldBytes + bytes <= this.#limits.bodiesBytesMax;
    if (hasRoom()) return true;
    const slow = [...this.#arriving].filter(({ pace }) => pace.isSlow(nowMicros()));
    // A slow body displaces only newer ones.
    const others = slow.slice(body === undefined ? 0 : slow.indexOf(body) + 1);
    while (!hasRoom() && others.length > 0) others.pop()?.end(BUSY);
    return hasRoom();
  }

  async #unpack(packed: Buffer): Promise<Buffer | Fault | HttpRefusal> {
    const { bodyBytesMax } = this.#limits;
    if (!this.#makeRoom(bodyBytesMax)) return BUSY;
    this.#heldBytes += bodyBytesMax;
    try {
      return await unpack(packed, { maxOutputLength: bodyBytesMax });
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE"
        ? this.#tooLarge("is too long when it is unpacked")
        : new HttpRefusal(400, MALFORMED, "malformed request: the body is not gzip");
    } finally {
      this.#heldBytes -= bodyBytesMax;
    }
  }

  #tooLarge(what: string): HttpRefusal {
    const [name, bytesMax] = this.#setting;
    const message = `the body ${what}, and ${name} is ${bytesMax}`;
    return new HttpRefusal(413, TOO_LARGE, message, {}, { bytesMax: `${bytesMax}` });
  }
}

const CANCELLED: Fault = { code: "cancelled" };
const BUSY: Fault = {
  code: "overloaded",
  what: "bytes of bodies (rest-body-bytes)",
  retryAfterMs: BUSY_RETRY_MS,
};
