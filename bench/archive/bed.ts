// What the benchmarks of the archive share: their sizes, a cluster with a client, and a look at the
// files of a member.

import { randomBytes } from "node:crypto";
import { readdirSync, type Stats, statSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { CairnClient } from "../../src/client/client.ts";
import { type Bed, onBed } from "../cluster-bed.ts";
import { type Row, row } from "../row.ts";

export const MIB = 1024 * 1024;
const SETTLE_MS_MAX = 20 * 60_000;

export interface ArchiveSizes {
  /** The length of the steady load. */
  readonly minutes: number;
  /** What a new member copies. The longer history has as much. */
  readonly megabytes: number;
  readonly keys: number;
  /** The longer history of single records has this many. */
  readonly entries: number;
  readonly segmentBytes: number;
  /** The SVG file for the plot. */
  readonly plot: string;
}

export function onCluster<Result>(
  { segmentBytes }: ArchiveSizes,
  measure: (bed: Bed, client: CairnClient) => Promise<Result>,
  flags: readonly string[] = [],
): Promise<Result> {
  const withClient = async (bed: Bed) => {
    const client = bed.library.connect({
      addresses: bed.cairn.addressesBut(""),
      credentials: bed.pems,
    });
    try {
      return await measure(bed, client);
    } finally {
      client.close();
    }
  };
  return onBed(
    false,
    withClient,
    undefined,
    [],
    ["--segment-bytes", String(segmentBytes), ...flags],
  );
}

export type SeenFile = Pick<Stats, "size" | "ino" | "birthtimeMs"> & { readonly name: string };

export function filesIn(...parts: readonly string[]): SeenFile[] {
  return readdirSync(path.join(...parts)).flatMap((name) => {
    const found = statSync(path.join(...parts, name), { throwIfNoEntry: false });
    return found?.isFile() === true && name !== "reserve" ? { ...found, name } : [];
  });
}

export const mibOf = (files: readonly SeenFile[]): number =>
  files.reduce((sum, { size }) => sum + size, 0) / MIB;

/** Waits until the archive of every member has taken all closed segments, and is at most this large. */
export async function settled({ folder, cairn }: Bed, mibMax = Infinity): Promise<void> {
  const isSettled = (member: string) => {
    const ending = (end: string) =>
      filesIn(folder, member).filter(({ name }) => name.endsWith(end));
    return ending(".store").length === 1 && mibOf(ending(".archive")) <= mibMax;
  };
  for (
    const until = Date.now() + SETTLE_MS_MAX;
    !cairn.local.names.every(isSettled);
    await sleep(500)
  ) {
    if (Date.now() > until) throw new Error(`the archive does not shrink to ${mibMax} MiB`);
  }
}

/** Appends 64 KiB to each of the topics in turn, until they have this much together. */
export async function fill(
  client: CairnClient,
  topics: readonly string[],
  mib: number,
): Promise<void> {
  const batch = Array.from({ length: 64 }, () => ({ value: randomBytes(1024) }));
  let nth = 0;
  const append = async () => {
    while (nth < mib * 16)
      await client.topic(topics[nth++ % topics.length] as string).append(batch);
  };
  await Promise.all(Array.from({ length: 8 }, append));
}

export async function msOf(work: () => Promise<unknown>): Promise<number> {
  const begun = performance.now();
  await work();
  return performance.now() - begun;
}

/** Compares the p99 of appends during some work with the usual one. Few samples make a p99 a matter of chance. */
export function p99Row(
  what: string,
  ms: readonly number[],
  usual: string,
  usualMs: readonly number[],
): Row {
  const counted = (name: string, { length }: readonly number[]) => `${name}, ${length} samples`;
  return row("topics", counted(what, ms), p99Of(ms), "ms", counted(usual, usualMs), p99Of(usualMs));
}

function p99Of(ms: readonly number[]): number {
  return ms.toSorted((a, b) => a - b)[Math.floor(ms.length * 0.99)] ?? Number.NaN;
}
