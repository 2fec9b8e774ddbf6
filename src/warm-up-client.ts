// The thread that calls the scratch cluster of a warm-up (src/agent/warm-up.ts). It makes the
// certificates, waits until the members listen, and appends one record after another. It is a
// thread so that its code and memory do not stay in the agent.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import { type MessagePort, parentPort, workerData } from "node:worker_threads";
import { Client, credentials, Metadata } from "@grpc/grpc-js";

import { AUTHORITY_BASE, certificateFiles, clientBase } from "./agent/certificate-files.ts";
import type { ScratchMembers } from "./agent/warm-up.ts";
import { findFreePorts } from "./cli/dev/free-ports.ts";
import { createMissingCertificates, LOCAL_HOST, LOCAL_MEMBERS } from "./cli/dev/local-cluster.ts";
import { connect } from "./client/client.ts";
import { encodeProduceRequest } from "./proto/log-v1.ts";

/**
 * Appends of each kind. A short round comes first, so that V8 has seen a change of leader and new
 * connections before it optimizes.
 */
const [FIRST_APPENDS, APPENDS] = [50, 2000];
const VALUE = new Uint8Array(100);
const CALL_MS_MAX = 10_000;

const folder = workerData as string;
const agent = parentPort as MessagePort;

await createMissingCertificates(folder);
const ports = await findFreePorts(LOCAL_MEMBERS.length);
const members: ScratchMembers = LOCAL_MEMBERS.map((id, nth) => {
  return { id, address: `${LOCAL_HOST}:${ports[nth]}` };
});
agent.postMessage(members);
await once(agent, "message");

const root = certificateFiles(folder, clientBase("root"));
const ca = readFileSync(certificateFiles(folder, AUTHORITY_BASE).cert);
const [cert, key] = [readFileSync(root.cert), readFileSync(root.key)];
await round(FIRST_APPENDS, false);
await round(APPENDS, true);

/** Appends in turn as the client library and as a client of log.v1 does. */
async function round(appends: number, isLeaderChanged: boolean): Promise<void> {
  const addresses = members.map(({ address }) => address);
  const library = connect({ addresses, credentials: { ca, cert, key } });
  if (isLeaderChanged) await library.transferLeadership();
  await library.append([{ value: VALUE }]);
  const leader = (await library.servers()).find(({ isLeader }) => isLeader);
  const plain = new Client(leader?.address ?? "", credentials.createSsl(ca, key, cert), {
    "grpc.ssl_target_name_override": "localhost",
    "grpc.enable_http_proxy": 0,
  });
  for (let nth = 0; nth < appends; nth++) {
    await library.append([{ value: VALUE }]);
    await produce(plain, nth % 2 === 0 ? Date.now() + CALL_MS_MAX : Number.POSITIVE_INFINITY);
  }
  plain.close();
  library.close();
}

function produce(client: Client, deadline: number): Promise<void> {
  const asIs = (bytes: Buffer) => bytes;
  const [method, request] = ["/log.v1.Log/Produce", encodeProduceRequest(VALUE)];
  return new Promise((resolve, reject) => {
    const done = (error: Error | null) => (error === null ? resolve() : reject(error));
    client.makeUnaryRequest(method, asIs, asIs, request, new Metadata(), { deadline }, done);
  });
}
