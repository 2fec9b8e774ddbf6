// Reads the bodies of REST requests within their limits, and unpacks gzip.

import type { IncomingMessage, ServerResponse } from "node:http";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";
import type { Fault } from "../../base/faults.ts";
import { BUSY_RETRY_MS } from "../../service/in-flight.ts";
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

export class BodyReader {
  readonly #limits: BodyLimits;
  /** The setting that limits one body, with its value. */
  readonly #setting: readonly [name: string, bytes: number];
  #bytes = 0;

  constructor({ bodyBytesMax, bodiesBytesMax, recordBytesMax = bodyBytesMax }: BodyLimits) {
    this.#limits = { bodyBytesMax: Math.min(bodyBytesMax, bodiesBytesMax), bodiesBytesMax };
    this.#setting =
      bodiesBytesMax < bodyBytesMax
        ? ["rest-body-bytes", bodiesBytesMax]
        : ["record-bytes-max", recordBytesMax];
  }

  async read(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<Buffer | Fault | HttpRefusal> {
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
    const body = await this.#receive(request);
    return isPacked && Buffer.isBuffer(body) ? this.#unpack(body) : body;
  }

  async #receive(request: IncomingMessage): Promise<Buffer | Fault | HttpRefusal> {
    const { bodyBytesMax, bodiesBytesMax } = this.#limits;
    const parts: Buffer[] = [];
    let length = 0;
    try {
      // The request must not be destroyed: the answer uses the same socket.
      for await (const part of request.iterator({ destroyOnReturn: false })) {
        length += part.length;
        this.#bytes += part.length;
        if (length > bodyBytesMax) return this.#tooLarge("is too long");
        if (this.#bytes > bodiesBytesMax) return BUSY;
        parts.push(part);
      }
      return Buffer.concat(parts, length);
    } catch {
      return { code: "cancelled" };
    } finally {
      this.#bytes -= length;
    }
  }

  async #unpack(packed: Buffer): Promise<Buffer | Fault | HttpRefusal> {
    const { bodyBytesMax, bodiesBytesMax } = this.#limits;
    if (this.#bytes + bodyBytesMax > bodiesBytesMax) return BUSY;
    this.#bytes += bodyBytesMax;
    try {
      return await unpack(packed, { maxOutputLength: bodyBytesMax });
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "ERR_BUFFER_TOO_LARGE"
        ? this.#tooLarge("is too long when it is unpacked")
        : new HttpRefusal(400, MALFORMED, "malformed request: the body is not gzip");
    } finally {
      this.#bytes -= bodyBytesMax;
    }
  }

  #tooLarge(what: string): HttpRefusal {
    const [name, bytesMax] = this.#setting;
    const message = `the body ${what}, and ${name} is ${bytesMax}`;
    return new HttpRefusal(413, TOO_LARGE, message, {}, { bytesMax: `${bytesMax}` });
  }
}

const BUSY: Fault = {
  code: "overloaded",
  what: "bytes of bodies (rest-body-bytes)",
  retryAfterMs: BUSY_RETRY_MS,
};
