// What a start, a backup and a new member cost: with a short and a long history of the same live data,
// and beside a plain copy of the files.

import { once } from "node:events";
import { createReadStream, createWriteStream, readFileSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import path from "node:path";
import { pipeline } from "node:stream/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, createServer } from "node:tls";
import { certificateFolder, LOCAL_HOST } from "../../src/cli/dev/local-cluster.ts";
import type { CairnClient } from "../../src/client/client.ts";
import type { Bed } from "../cluster-bed.ts";
import { type Row, row } from "../row.ts";
import { type ArchiveSizes, filesIn, fill, MIB, mibOf, msOf, onCluster, settled } from "./bed.ts";

const JOIN_MS_MAX = 600_000;

export async function measureHistory(sizes: ArchiveSizes): Promise<Row[]> {
  const [short, long] = [await costsOf(sizes, 4), await costsOf(sizes, 40)];
  return long.map(([what, value, unit], nth) => {
    return row(
      "topics",
      `ten times the history: ${what}`,
      value,
      unit,
      "same live data",
      short[nth]?.[1],
    );
  });
}

/** One in so many batches is kept. */
function costsOf(sizes: ArchiveSizes, oneIn: number) {
  const liveMib = sizes.megabytes / 40;
  return onCluster(sizes, async (bed, client) => {
    for (const topic of ["kept", "busy"]) await client.createTopic(topic);
    await fill(client, ["kept", ...Array<string>(oneIn - 1).fill("busy")], liveMib * oneIn);
    await client.topic("busy").trim(await client.topic("busy").checkTail());
    await settled(bed, 2 * liveMib);
    const { local } = bed.cairn;
    const follower = await followerOf(bed);
    await local.end(follower, "SIGTERM");
    const startMs = await msOf(() => local.start(follower));
    let bytes = 0;
    await sleep(3000);
    const backupMs = await msOf(async () => {
      for await (const event of client.backup())
        if (event.kind === "bytes") bytes += event.bytes.length;
    });
    const joinMs = await replace(bed, client, follower);
    return [
      ["a start", startMs, "ms"],
      ["a backup", backupMs, "ms"],
      ["its size", bytes / MIB, "MiB"],
      ["a new member", joinMs, "ms"],
      ["its directory", mibOf(filesIn(bed.folder, follower)), "MiB"],
    ] as const;
  });
}

export function measureNewMember(sizes: ArchiveSizes): Promise<Row[]> {
  return onCluster(sizes, async (bed, client) => {
    const topics = Array.from({ length: 10 }, (_, nth) => `t${nth}`);
    for (const topic of topics) await client.createTopic(topic);
    await fill(client, topics, sizes.megabytes);
    await settled(bed);
    const follower = await followerOf(bed);
    await bed.cairn.local.end(follower, "SIGTERM");
    const copyMs = await msOf(() => copyFiles(bed, follower));
    const joinMs = await replace(bed, client, follower);
    return [
      row(
        "topics",
        `a new member with ${sizes.megabytes} MiB`,
        joinMs,
        "ms",
        "files over TLS",
        copyMs,
      ),
    ];
  });
}

export async function followerOf({ cairn }: Bed): Promise<string> {
  return (await cairn.leader()).name === "n1" ? "n2" : "n1";
}

/** Wipes a member. Returns the time from its start until it has caught up. */
export async function replace(
  bed: Bed,
  client: CairnClient,
  name: string,
  flags: readonly string[] = [],
): Promise<number> {
  const { local } = bed.cairn;
  const { commitIndex } = await client.status();
  await local.end(name, "SIGTERM");
  rmSync(path.join(bed.folder, name), { recursive: true });
  await local.start(name, flags);
  const member = bed.library.connect({ addresses: [local.addressOf(name)], credentials: bed.pems });
  const signal = AbortSignal.timeout(JOIN_MS_MAX);
  return msOf(async () => {
    for (;;) {
      const status = await member.status({ signal });
      if (status.name === name && status.commitIndex >= commitIndex) return;
      await sleep(20);
    }
  }).finally(() => member.close());
}

/** Sends the files of a stopped member over TLS on loopback into one file, and fsyncs it. */
async function copyFiles({ folder, pems }: Bed, member: string): Promise<void> {
  const pem = (name: string) => readFileSync(path.join(certificateFolder(folder), name));
  const server = createServer({ cert: pem(`${member}.pem`), key: pem(`${member}-key.pem`) });
  await once(server.listen(0, LOCAL_HOST), "listening");
  const sender = connect({
    host: LOCAL_HOST,
    port: (server.address() as AddressInfo).port,
    ca: pems.ca,
  });
  const [receiver] = await once(server, "secureConnection");
  async function* bytes() {
    for (const { name } of filesIn(folder, member))
      yield* createReadStream(path.join(folder, member, name), { highWaterMark: MIB });
  }
  const copy = path.join(folder, "copy");
  await Promise.all([
    pipeline(bytes(), sender),
    pipeline(receiver, createWriteStream(copy, { flush: true, highWaterMark: MIB })),
  ]);
  sender.destroy();
  server.close();
}
