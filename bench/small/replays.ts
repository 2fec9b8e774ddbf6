// Cairn's client replays JSON records that librdkafka has appended one at a time to one node: first from
// segments, and then from packs. The last build writes the files, and each round gets a copy of them.

import { randomBytes } from "node:crypto";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { filesIn } from "../archive/bed.ts";
import { Kcat, succeeds } from "../kafka/kcat.ts";
import { quantile } from "../kafka/report.ts";
import { progress } from "../kafka/rounds.ts";
import type { Row, Size } from "../row.ts";
import { inTurns } from "../turns.ts";
import { Nodes } from "./nodes.ts";

const TOPIC = "events";
const RECORD_BYTES = 200;
const SEGMENT_BYTES = 8 * 1024 * 1024;
const FLAGS = [`--segment-bytes=${SEGMENT_BYTES}`];
/** After this time, every file is cold. */
const AHEAD_MS = 2 * 3_600_000;
const PACKED_BYTES_MAX = 90;
const WAIT_MS_MAX = 600_000;
/** The first passes warm both sides up. */
const [PASSES, COLD_PASSES] = [8, 3];

export async function measureReplays(
  builds: readonly string[],
  shared: string,
  size: Size,
  rounds: number,
): Promise<Row[]> {
  const records = size === "quick" ? 100_000 : 200_000;
  const [writer, history] = [builds.at(-1) as string, mkdtempSync(path.join(shared, "history-"))];
  const replays = (what: string, files: string, aheadMs: number) =>
    inTurns("small", builds, rounds, async (build) => {
      const folder = mkdtempSync(path.join(shared, "copy-"));
      cpSync(files, folder, { recursive: true });
      const nodes = await Nodes.start(build, shared, 1, { folder, flags: FLAGS, aheadMs });
      const task = { kind: "replay", topic: TOPIC, records, passes: PASSES } as const;
      const rates = await nodes.run(task).finally(() => nodes.stop());
      rmSync(folder, { recursive: true });
      return [
        [`${what}, first pass`, rates[0] as number, "records/s"],
        [`${what}, warm`, quantile(rates.slice(COLD_PASSES), 0.5), "records/s"],
      ];
    });
  progress(`appending ${records} single records`);
  await append(writer, shared, history, records);
  const packed = mkdtempSync(path.join(shared, "packed-"));
  cpSync(history, packed, { recursive: true });
  // That node rests for two minutes before it packs.
  progress("replaying, and waiting for packs");
  const [rows] = await Promise.all([
    replays("replay of single appends", history, 0),
    pack(writer, shared, packed, records),
  ]);
  return [...rows, ...(await replays("replay of packs", packed, AHEAD_MS))];
}

async function append(
  build: string,
  shared: string,
  folder: string,
  records: number,
): Promise<void> {
  const nodes = await Nodes.start(build, shared, 1, { folder, flags: FLAGS });
  try {
    await nodes.run({ kind: "create", topics: [TOPIC] });
    const settings = { "batch.num.messages": 1, "enable.idempotence": false };
    const kcat = new Kcat(nodes.brokers, shared).start(["-P", "-t", TOPIC], settings);
    kcat.stdin.end(Array.from({ length: records }, (_, nth) => eventOf(nth)).join("\n"));
    await succeeds(kcat);
    // Nothing leaves the active segment.
    await nodes.run({ kind: "fill", bytes: SEGMENT_BYTES });
  } finally {
    await nodes.stop("SIGTERM");
  }
}

async function pack(build: string, shared: string, folder: string, records: number): Promise<void> {
  const nodes = await Nodes.start(build, shared, 1, { folder, flags: FLAGS, aheadMs: AHEAD_MS });
  const storedBytes = () =>
    filesIn(path.join(folder, "n1"))
      .filter(({ name }) => /\.(store|archive)$/.test(name))
      .reduce((sum, { size }) => sum + size, 0);
  try {
    const endMs = performance.now() + WAIT_MS_MAX;
    while (storedBytes() > PACKED_BYTES_MAX * records + 1.5 * SEGMENT_BYTES) {
      if (performance.now() > endMs) throw new Error("the records were not packed");
      await sleep(500);
    }
  } finally {
    await nodes.stop("SIGTERM");
  }
}

function eventOf(nth: number): string {
  const hex = (bytes: number) => randomBytes(bytes).toString("hex");
  const at = new Date(1.7e12 + 37 * nth).toISOString();
  const view = {
    type: "page-view",
    path: `/shop/item/${hex(2)}`,
    agent: "Mozilla/5.0 (X11; Linux x86_64)",
  };
  return JSON.stringify({ id: nth, user: hex(4), session: hex(6), at, ...view }).padEnd(
    RECORD_BYTES,
  );
}
