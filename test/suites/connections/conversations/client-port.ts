// What the conversations with a node's client ports share: a lone agent with two topics, and sockets
// that log in as the stage asks.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import path from "node:path";
import { connect as connectTls } from "node:tls";
import { credentialsOf, formatUsers } from "../../../../src/adapters/kafka/users.ts";
import { isReset } from "../../../../src/core/base/reset-socket.ts";
import type { Target } from "../rig/breaks.ts";
import type { BreakingProxy } from "../rig/proxy.ts";
import type { Stage } from "../rig/stage.ts";
import type { Subject } from "../rig/subject.ts";

/** It arrives in several chunks, and is large enough to take memory from the pools. */
export const LARGE: Buffer = randomBytes(100_000);
/** The topic "backlog" has so many large records, which is more than the buffers of a socket hold. */
export const BACKLOG_RECORDS = 80;
export const USER = "ann";
export const PASSWORD = "a long password";

/** Starts an agent with the topics "backlog" and "live". It advertises `address` to its clients. */
export async function loneAgent(
  stage: Stage,
  port: number,
  flags: readonly string[] = [],
  address = `127.0.0.1:${port}`,
): Promise<Subject> {
  const all = [`--peers=n1=${address}`, "--bootstrap-wait-ms=0", ...flags];
  if (hasPassword(stage)) {
    const users = new Map([[USER, await credentialsOf(PASSWORD)]]);
    writeFileSync(path.join(stage.folder, "users"), formatUsers(users));
    all.push("--password-login", "--kafka-users-file=users");
  }
  const agent = await stage.agent("n1", port, all);
  await stage.withClient(port, async (client) => {
    for (const name of ["backlog", "live"]) await client.createTopic(name, { ifMissing: true });
    for (let count = 0; count < BACKLOG_RECORDS; count += 2)
      await client.topic("backlog").append([{ value: LARGE }, { value: LARGE }]);
  });
  return agent;
}

/** A server that must hold nothing between conversations. */
export function serverTarget(
  subject: Subject,
  proxy: BreakingProxy,
  converse: () => Promise<void>,
): Target {
  const writer = { subject, port: proxy.target };
  return { proxy, levels: new Map([[subject, {}]]), writer, isRetried: false, converse };
}

export function hasPassword({ security }: Stage): boolean {
  return security === "TLS and a password";
}

/** The header of gRPC and REST with the password, if the stage has one. */
export function loginHeaders(stage: Stage): Record<string, string> {
  return hasPassword(stage) ? { authorization: `Basic ${btoa(`${USER}:${PASSWORD}`)}` } : {};
}

export function tlsOptions(stage: Stage): object | undefined {
  if (stage.pems === null) return undefined;
  return hasPassword(stage) ? { ca: stage.pems.ca } : stage.pems;
}

/** Runs `talk` on a new socket, and destroys that afterwards. Rejects if the server closes it first. */
export async function withSocket(
  port: number,
  tls: object | undefined,
  talk: (socket: Socket) => Promise<void>,
): Promise<void> {
  const address = { host: "127.0.0.1", port };
  const socket = tls === undefined ? connect(address) : connectTls({ ...address, ...tls });
  const polling = setInterval(() => !socket.connecting && isReset(socket) && socket.destroy(), 100);
  try {
    await new Promise((resolve, reject) => {
      const closed = (): void => reject(new Error("the connection is closed"));
      socket.setNoDelay().on("error", reject).on("end", closed).on("close", closed);
      socket.once(tls === undefined ? "connect" : "secureConnect", () =>
        talk(socket).then(resolve, reject),
      );
    });
  } finally {
    clearInterval(polling);
    // Not from inside an event of the socket.
    setImmediate(() => socket.destroy());
  }
}
