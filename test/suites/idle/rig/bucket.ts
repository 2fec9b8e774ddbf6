// The mock of S3 with what only time reveals: access keys that last an hour, as those of a container's
// role do, and signatures that must be recent. The SDK gets its keys from this server, too.

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { MemoryStore } from "../../../backup/memory-store.ts";
import { answer, refuse } from "../../../backup/s3-server.ts";
import { HOUR, MINUTE } from "./clock.ts";

const KEY_MS = HOUR;
const SIGNATURE_MS = 15 * MINUTE;
/** In real time. A series of requests has shorter pauses. */
const QUIET_MS = 20;

/** The usual mock has tiny pages, which would make a month of backups slow. */
class Store extends MemoryStore {
  override async list(prefix: string) {
    const found = [...this.objects].filter(([key]) => key.startsWith(prefix));
    const objects = found
      .map(([key, { bytes, writtenMs }]) => ({ key, bytes: bytes.length, writtenMs }))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    return { objects, next: null };
  }
}

export class Bucket {
  readonly store = new Store();
  readonly #nowMs: () => number;
  readonly #server = createServer({ keepAliveTimeout: 0 }, (request, response) =>
    this.#serve(request, response),
  );
  #requests = 0;
  #answeredAt = 0;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
    this.#server.on("checkContinue", (request, response) => this.#serve(request, response));
  }

  /** Returns its port. */
  async listen(): Promise<number> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return (this.#server.address() as AddressInfo).port;
  }

  /** Leads the SDK to `address` and nowhere else. */
  static environment(address: string): Record<string, string> {
    const others = Object.keys(process.env).filter((name) => name.startsWith("AWS_"));
    return {
      ...Object.fromEntries(others.map((name) => [name, ""])),
      AWS_ENDPOINT_URL: `http://${address}`,
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://${address}/role`,
      AWS_REGION: "us-east-1",
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_CONFIG_FILE: "/dev/null",
      AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
    };
  }

  /** Whether a request, a series of them, or a scheduled backup is in progress. */
  get isBusy(): boolean {
    if (this.#requests > 0 || performance.now() - this.#answeredAt < QUIET_MS) return true;
    const notes = [...this.store.objects].filter(([key]) => key.endsWith("running.json"));
    return notes.some(([, { bytes }]) => JSON.parse(Buffer.from(bytes).toString()).atMs > 0);
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  #serve(request: IncomingMessage, response: ServerResponse): void {
    const nowMs = this.#nowMs();
    this.store.nowMs = nowMs;
    this.#requests++;
    response.setHeader("date", new Date(nowMs).toUTCString()).on("close", () => {
      this.#requests--;
      this.#answeredAt = performance.now();
    });
    if (request.url === "/role") {
      this.#issueKey(response, nowMs + KEY_MS);
      return;
    }
    const { authorization = "", "x-amz-date": signed = "" } = request.headers;
    const [, accessKey = "", endMs = 0] = /Credential=(until-(\d+))\//.exec(authorization) ?? [];
    const signedMs = Date.parse(`${signed}`.replace(/(....)(..)(..T..)(..)/, "$1-$2-$3:$4:"));
    const fault = (status: number, code: string) => () => refuse(response, status, code);
    const isSkewed = !(Math.abs(nowMs - signedMs) < SIGNATURE_MS);
    const skew = isSkewed ? fault(403, "RequestTimeTooSkewed") : null;
    const refusal = Number(endMs) < nowMs ? fault(400, "ExpiredToken") : skew;
    const s3 = { endpoint: "http://127.0.0.1", store: this.store, accessKey, fault: refusal };
    void answer(s3, request, response);
  }

  #issueKey(response: ServerResponse, endMs: number): void {
    const key = { AccessKeyId: `until-${endMs}`, SecretAccessKey: "secret", Token: "token" };
    response.end(JSON.stringify({ ...key, Expiration: new Date(endMs).toISOString() }));
  }
}
