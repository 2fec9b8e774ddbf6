// Three writers and three readers of the largest messages for which a node does not warn of its memory.

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import path from "node:path";
import { messageBytesWithin } from "../../src/agent/config/memory-shares.ts";
import { succeeds } from "../kafka/kcat.ts";
import { MEMORY_BYTES } from "./agents.ts";
import type { Trial } from "./trial.ts";

const CLIENTS = 3;
/** For each writer. */
const MESSAGES = 10;
/** Room for the header of a batch. */
const HEADER_BYTES = 1024;

export async function runLargeMessages(trial: Trial): Promise<void> {
  const limit = messageBytesWithin(MEMORY_BYTES);
  const file = path.join(trial.agents.folder, "message");
  writeFileSync(file, randomBytes(limit - HEADER_BYTES));
  await trial.start(1);
  await trial.agents.run("topics", "create", "images", `--record-bytes-max=${limit}`);
  const write = ["-P", "-t", "images", ...Array<string>(MESSAGES).fill(file)];
  const read = ["-C", "-t", "images", "-o", "beginning", "-f", ".", "-c", `${CLIENTS * MESSAGES}`];
  const clients = [write, read].flatMap((words) =>
    Array.from({ length: CLIENTS }, () => trial.client(words, { "message.max.bytes": limit })),
  );
  for (const { stdout } of clients) stdout.resume();
  await Promise.all(clients.map(succeeds));
  trial.note("after the messages");
  trial.figures.push(["size of a message", limit / 1e6, "MB"]);
}
