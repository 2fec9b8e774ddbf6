// A small HTTP server for operators: /metrics for Prometheus, /livez and /readyz for probes. It has
// neither TLS nor access rules, so it is off by default and belongs on loopback or a private
// network. It shows no records.

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { explainProblem, type ProblemCode } from "../../core/base/problems.ts";
import { http } from "../node-http.ts";
import { targetOf } from "../sockets/http-rules.ts";
import { listenOn } from "../sockets/listening.ts";
import { closeIfUnread } from "../sockets/stalled-clients.ts";

export interface MetricsServerOptions {
  readonly host: string;
  /** 0 for any free port. */
  readonly port: number;
  /** Whether a client at this IP address may read the metrics, which name topics and groups. */
  readonly mayScrape: (host: string) => boolean;
  /** The current metrics as text for Prometheus. */
  readonly metrics: () => Promise<string>;
  /** What grpc.health.v1 reports for "" and for "liveness". */
  readonly isReady: () => boolean;
  readonly isAlive: () => boolean;
  /** Both probes list these after their verdict. */
  readonly conditions?: () => readonly ProblemCode[];
}

const CONNECTIONS_MAX = 32;
const REQUEST_MS_MAX = 5_000;
const HEADER_BYTES_MAX = 8 * 1024;
const LOCAL_ONLY =
  "metrics are only for this machine: remove the setting metrics-local-only, or set the chart's monitoring.open\n";
const METRICS_TYPE = "text/plain; version=0.0.4; charset=utf-8";

export class MetricsServer {
  readonly #options: MetricsServerOptions;
  readonly #server: Server;

  constructor(options: MetricsServerOptions) {
    this.#options = options;
    this.#server = http.createServer({
      headersTimeout: REQUEST_MS_MAX,
      requestTimeout: REQUEST_MS_MAX,
      connectionsCheckingInterval: REQUEST_MS_MAX,
      maxHeaderSize: HEADER_BYTES_MAX,
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
    this.#server.on("request", (request, response) => void this.#serve(request, response));
  }

  /** Resolves with the port. Rejects with an Error for the operator if it cannot listen. */
  listen(): Promise<number> {
    return listenOn(this.#server, this.#options);
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    closeIfUnread(response);
    if (request.method !== "GET" && request.method !== "HEAD") {
      response.setHeader("allow", "GET, HEAD");
      answer(response, 405, "only GET and HEAD are allowed\n");
      return;
    }
    const path = targetOf(request).split("?")[0];
    const host = (request.socket.remoteAddress ?? "").replace(/^::ffff:/, "");
    if (path === "/metrics" && !this.#options.mayScrape(host)) answer(response, 403, LOCAL_ONLY);
    else if (path === "/metrics")
      answer(response, 200, await this.#options.metrics(), METRICS_TYPE);
    else if (path === "/readyz") this.#probe(response, this.#options.isReady(), "ready");
    else if (path === "/livez") this.#probe(response, this.#options.isAlive(), "alive");
    else answer(response, 404, "not found; available: /metrics, /readyz, /livez\n");
  }

  #probe(response: ServerResponse, isTrue: boolean, what: string): void {
    const conditions = this.#options.conditions?.() ?? [];
    const lines = [
      isTrue ? what : `not ${what}`,
      ...conditions.map((code) => `${code}: ${explainProblem(code)}`),
    ];
    answer(response, isTrue ? 200 : 503, `${lines.join("\n")}\n`);
  }
}

function answer(response: ServerResponse, status: number, text: string, type = "text/plain"): void {
  response.writeHead(status, { "content-type": type, "content-length": Buffer.byteLength(text) });
  response.end(text);
}
