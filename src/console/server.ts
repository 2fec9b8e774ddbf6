// Serves the console, by default on loopback. It acts with the user's certificate, so every call needs the token
// from the printed address. Neither another site nor another user of the machine has that token, and
// unlike a cookie the browser never sends it by itself.

import { randomBytes, timingSafeEqual } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";

import { listenOn } from "../adapters/sockets/listening.ts";
import { closeIfUnread } from "../adapters/sockets/stalled-clients.ts";
import type { ConnectOptions } from "../client/client.ts";
import { apiOf } from "./api.ts";
import { explainError } from "./error-texts.ts";
import { Monitor } from "./monitor.ts";
import { CONTENT_POLICY, pageFiles } from "./page.ts";
import type { ConsoleApi } from "./view/model.ts";

/** Holds any record of 1 MiB, although JSON may write a byte as six. */
const BODY_BYTES_MAX = 8 * 1024 * 1024;
const REQUEST_MS_MAX = 60_000;
const NO_TOKEN = "Open the address that Cairn printed, and then this link again.";

export interface ConsoleServer {
  /** The address to open, with its token. */
  readonly url: string;
  close(): void;
}

interface Reply {
  readonly status?: number;
  readonly type: string;
  readonly content: string | Buffer | AsyncIterable<Uint8Array | string>;
}

/** `port` 0 takes any free one. The page does not show findings with the codes in `hidden`. */
export async function serveConsole(
  cluster: ConnectOptions,
  port: number,
  hidden: readonly string[] = [],
  host = "127.0.0.1",
): Promise<ConsoleServer> {
  const token = randomBytes(18).toString("base64url");
  const files = pageFiles();
  const server = createServer({ requestTimeout: REQUEST_MS_MAX });
  const bound = await listenOn(server, { host, port });
  const monitor = new Monitor(cluster, hidden);
  const api = apiOf(monitor);
  server.on("request", (request, response) => {
    closeIfUnread(response);
    const send = ({ status = 200, type, content }: Reply): void => {
      response.writeHead(status, {
        "content-type": `${type}; charset=utf-8`,
        "content-security-policy": CONTENT_POLICY,
        "x-content-type-options": "nosniff",
        "cache-control": "no-store",
      });
      if (typeof content === "string" || Buffer.isBuffer(content)) response.end(content);
      // A failure breaks the connection, so the browser never saves half a file.
      else pipeline(content, response).catch(() => undefined);
    };
    if (request.method !== "POST") send(files.get(request.url ?? "") ?? refusal(404, "Not found."));
    else if (!hasToken(request, token)) send(refusal(403, NO_TOKEN));
    else
      answer(api, request).then(send, async (error) =>
        send(refusal(400, await explainError(monitor, error))),
      );
  });
  return {
    url: `http://${hostInUrl(host)}:${bound}/#token=${token}`,
    close() {
      server.close();
      server.closeAllConnections();
      monitor.close();
    },
  };
}

/** A port that a container publishes is reached through the loopback of its machine. */
function hostInUrl(host: string): string {
  if (host === "0.0.0.0" || host === "::") return "127.0.0.1";
  return host.includes(":") ? `[${host}]` : host;
}

function hasToken({ headers }: IncomingMessage, token: string): boolean {
  const given = Buffer.from(headers.authorization ?? "");
  const wanted = Buffer.from(`Bearer ${token}`);
  return given.length === wanted.length && timingSafeEqual(given, wanted);
}

async function answer(api: ConsoleApi, request: IncomingMessage): Promise<Reply> {
  const name = request.url?.replace("/api/", "") as keyof ConsoleApi;
  if (!Object.hasOwn(api, name)) return refusal(404, "Not found.");
  if (Number(request.headers["content-length"] ?? Infinity) > BODY_BYTES_MAX) {
    return refusal(413, "This is too large for the console. Use `cairn produce`.");
  }
  // The client library checks the arguments.
  const result = await api[name]((await json(request)) as never);
  if (result && Symbol.asyncIterator in result) {
    return { type: "application/octet-stream", content: result };
  }
  return { type: "application/json", content: JSON.stringify(result ?? null) };
}

function refusal(status: number, content: string): Reply {
  return { status, type: "text/plain", content };
}
