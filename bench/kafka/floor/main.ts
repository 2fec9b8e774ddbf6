// The floor: the least that a Kafka broker in Node.js must do to be as durable as Cairn. It checks each
// batch's checksum, gives it an offset, fsyncs it on a majority, and serves it from the file. It has no
// recovery, elections, rights, sequences or limits, and does not decompress. Its argument is its options in JSON.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import * as net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as tls from "node:tls";
import { useNativeCrc32c } from "../../../src/adapters/native-crc32c.ts";
import { FloorBroker } from "./broker.ts";
import { follow, ReplicatedLog } from "./log.ts";

export interface FloorOptions {
  /** Of all nodes. The first one leads. */
  readonly ports: readonly number[];
  readonly nth: number;
  readonly file: string;
  /** The files for mutual TLS. */
  readonly tls: { readonly key: string; readonly cert: string; readonly ca: string } | null;
}

const HOST = "127.0.0.1";
const { ports, nth, file, tls: files }: FloorOptions = JSON.parse(process.argv[2] ?? "");
const pems = files && {
  key: readFileSync(files.key),
  cert: readFileSync(files.cert),
  ca: readFileSync(files.ca),
};

/** Retries until the follower has started. */
async function dial(port: number): Promise<net.Socket> {
  for (; ; await sleep(10)) {
    const socket = pems ? tls.connect({ ...pems, port, host: HOST }) : net.connect(port, HOST);
    const opened = once(socket, pems ? "secureConnect" : "connect");
    if (await opened.catch(() => false)) return socket;
  }
}

async function lead(): Promise<(socket: net.Socket) => void> {
  const log = new ReplicatedLog(file, await Promise.all(ports.slice(1).map(dial)));
  const broker = new FloorBroker(log, { host: HOST, port: ports[0] as number });
  return (socket) => broker.serve(socket);
}

useNativeCrc32c();
process.on("disconnect", () => process.exit());
const serve = nth === 0 ? await lead() : follow(file);
const server = pems
  ? tls.createServer({ ...pems, requestCert: true }, serve)
  : net.createServer(serve);
server.listen(ports[nth], HOST, () => process.send?.("ready"));
