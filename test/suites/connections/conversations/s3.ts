// The S3 client in a process of its own, with a store that misbehaves even without a break. It redirects
// each conversation to another region, throttles, and cuts bodies short.

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { MemoryStore } from "../../../backup/memory-store.ts";
import { answer, isRedirected, refuse } from "../../../backup/s3-server.ts";
import type { Target } from "../rig/breaks.ts";
import { CA_FILE, SERVER_PEMS, type Stage } from "../rig/stage.ts";

const ENVIRONMENT = {
  AWS_ACCESS_KEY_ID: "first",
  AWS_SECRET_ACCESS_KEY: "secret",
  AWS_REGION: "us-east-1",
  AWS_EC2_METADATA_DISABLED: "true",
  AWS_CONFIG_FILE: "/dev/null",
  AWS_SHARED_CREDENTIALS_FILE: "/dev/null",
  NODE_EXTRA_CA_CERTS: CA_FILE,
} as const;

export async function s3Client(stage: Stage): Promise<Target> {
  const server =
    stage.pems === null
      ? createServer(unreliableStore())
      : createTlsServer(SERVER_PEMS, unreliableStore());
  server.on("checkContinue", (request, response) => server.emit("request", request, response));
  await once(server.listen(0, "127.0.0.1"), "listening");
  stage.atEnd(() => server.close());
  const proxy = await stage.proxy((server.address() as AddressInfo).port);
  const endpoint = `${stage.pems === null ? "http" : "https"}://127.0.0.1:${proxy.port}`;
  const client = await stage.program("s3-client.mjs", { endpoint }, ENVIRONMENT);
  // An idle connection does not count as a TCPSocketWrap, because it lets the process exit.
  const idleConnections = { Socket: 4, TLSSocket: 4 };
  let conversations = 0;
  return {
    proxy,
    levels: new Map([[client, idleConnections]]),
    writer: { subject: client, port: proxy.port },
    isRetried: true,
    converse: () => client.ask("converse", `eu-west-${++conversations}`),
  };
}

/** The name of an object's folder is its region. */
function unreliableStore(): RequestListener {
  const s3 = {
    endpoint: "http://127.0.0.1",
    store: new MemoryStore(),
    accessKey: "first",
    fault: null,
  };
  const [throttled, cut] = [new Set<string>(), new Set<string>()];
  return async (request, response) => {
    const { method, url = "" } = request;
    const [region = ""] = /eu-west-\d+/.exec(url) ?? [];
    if (isRedirected(response, region)) return;
    const isSmall = url.includes("/small");
    const object = isSmall && method === "GET" ? await s3.store.get(`${region}/small`) : null;
    if (isSmall && !throttled.has(url)) {
      throttled.add(url);
      refuse(response, 503, "SlowDown");
    } else if (object !== null && !cut.has(url)) {
      cut.add(url);
      response.writeHead(200, { "content-length": object.length });
      response.write(object.subarray(0, object.length / 2), () => request.socket.end());
    } else await answer(s3, request, response);
  };
}
