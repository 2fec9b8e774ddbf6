// Damage to one member's files. A read of all records follows, so only one is damaged at a time.

import { open, readdir, readFile, rm, stat, truncate } from "node:fs/promises";
import path from "node:path";
import { say } from "../findings.ts";
import type { NodeName } from "../rig/addresses.ts";
import { bounce, readFrom, type Turn } from "./fault.ts";

export const FILES_DAMAGED = "files damaged";

export function filesCutOn(node: NodeName | string): string {
  return `files cut on ${node}`;
}

export function deleteFile(turn: Turn): Promise<void> {
  return damageArchive(turn, async (file) => {
    await rm(file);
    return "deleted";
  });
}

export function corruptFile(turn: Turn): Promise<void> {
  const where = turn.prng.below(1000) / 1000;
  return damageArchive(turn, async (file) => {
    const at = Math.floor(where * (await stat(file)).size);
    await changeBytes(file, at, 64, 0x5a);
    return `changed at ${at}`;
  });
}

async function damageArchive(turn: Turn, harm: (file: string) => Promise<string>): Promise<void> {
  const ending = turn.prng.chance(4, 5) ? ".archive" : ".table";
  const damage = () => damageOne(turn, ending, harm);
  await (turn.prng.chance(1, 2) ? bounce(turn, [turn.node], { meanwhile: damage }) : damage());
  await readFrom(turn, turn.node);
}

/** Changes one bit of a segment or a checkpoint, or cuts its end off. */
export async function flipBit(turn: Turn): Promise<void> {
  const { prng, agents, cluster, node, findings } = turn;
  const where = prng.below(1000) / 1000;
  const cuts = prng.chance(3, 10);
  const harm = async (file: string) => {
    const usedBytes = (await readFile(file)).findLastIndex((byte) => byte !== 0) + 1;
    const at = Math.floor(where * usedBytes);
    await (cuts ? truncate(file, at) : changeBytes(file, at, 1, 0x04));
    if (cuts) findings.count(filesCutOn(node));
    return `${cuts ? "cut" : "changed"} at ${at}`;
  };
  const meanwhile = async () => {
    await damageOne(turn, prng.pick([".store", ".checkpoint"]), harm);
    const refusal = await agents.refusalOf(node, () => cluster.isReady(node));
    if (refusal === null) return;
    // That is the manual's remedy.
    say(`   wiped, because it said: ${refusal}`);
    await agents.wipe(node);
  };
  await bounce(turn, [node], { meanwhile });
  await readFrom(turn, node);
}

async function damageOne(
  { prng, agents, node, findings }: Turn,
  ending: string,
  harm: (file: string) => Promise<string>,
): Promise<void> {
  const data = agents.dataOf(node);
  const names = (await readdir(data)).filter((name) => name.endsWith(ending)).sort();
  if (names.length === 0) return say(`   there is no ${ending} file`);
  const name = prng.pick(names);
  try {
    const done = await harm(path.join(data, name));
    findings.count(FILES_DAMAGED);
    say(`   ${name} ${done}, while the node ${agents.pidOf(node) === null ? "is down" : "runs"}`);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    say(`   the node has just removed ${name}`);
  }
}

async function changeBytes(file: string, at: number, length: number, mask: number): Promise<void> {
  const handle = await open(file, "r+");
  try {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(length), 0, length, at);
    const changed = buffer.map((byte) => byte ^ mask);
    await handle.write(changed, 0, bytesRead, at);
  } finally {
    await handle.close();
  }
}
