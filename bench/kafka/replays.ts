// A history of records that were appended one at a time to six topics, and the replay of one of them.
// Cairn keeps such records in segments for a minute or two, and then in the archive. A merge sorts
// them by partition, and packs them.

import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { certificateFolder, type LocalCluster } from "../../src/cli/dev/local-cluster.ts";
import { type CairnClient, connect } from "../../src/exports/cairn.ts";
import { filesIn } from "../archive/bed.ts";
import { readPems } from "../cluster-bed.ts";
import type { Case } from "./cases.ts";

export const SINGLE_BYTES = 200;
export const SINGLE_TOPICS: readonly string[] = [..."abcdef"].map((name) => `single-${name}-1`);
const WAIT_MS_MAX = 600_000;

export function replays(source: string): readonly Case[] {
  const java: Case = {
    name: "replay",
    what: `replay of single appends ${source}`,
    command: "consume",
    topic: SINGLE_TOPICS[0] as string,
    more: "",
    figures: ["rate"],
    per: SINGLE_BYTES,
  };
  return [
    java,
    { ...java, what: `${java.what}, librdkafka`, reader: "librdkafka" },
    { ...java, what: `${java.what}, Cairn's client`, reader: "library" },
  ];
}

/** What the Java client cannot do with a cluster of Cairn. */
export class CairnAccess {
  readonly #directories: readonly string[];
  readonly client: CairnClient;

  /** `folder` has the certificates. */
  constructor(addresses: readonly string[], directories: readonly string[], folder: string) {
    this.#directories = directories;
    this.client = connect({ addresses, credentials: readPems(certificateFolder(folder)) });
  }

  static of(cluster: LocalCluster, folder: string): CairnAccess {
    const addresses = cluster.names.map((name) => cluster.addressOf(name));
    return new CairnAccess(
      addresses,
      cluster.names.map((name) => path.join(folder, name)),
      folder,
    );
  }

  /** Reads a topic once, and returns the number of records. */
  async read(topic: string): Promise<number> {
    let count = 0;
    for await (const _ of this.client.topic(topic).read()) count++;
    return count;
  }

  /** The paths of all members' files with this ending. */
  files(ending: string): string[] {
    return this.#directories.flatMap((directory) =>
      filesIn(directory)
        .filter(({ name }) => name.endsWith(ending))
        .map(({ name }) => path.join(directory, name)),
    );
  }

  untilArchived(): Promise<void> {
    return until("archived", () => this.files(".store").length === this.#directories.length);
  }

  untilMerged(files: readonly string[]): Promise<void> {
    return until("merged", () => !this.files(".archive").some((file) => files.includes(file)));
  }

  close(): void {
    this.client.close();
  }
}

async function until(what: string, isDone: () => boolean): Promise<void> {
  for (const end = performance.now() + WAIT_MS_MAX; !isDone(); await sleep(500))
    if (performance.now() > end) throw new Error(`the records were not ${what}`);
}

/** Repeats a read for `ms`, as `consume` of Load.java does. Returns the count and the rate. */
export async function repeatFor(ms: number, read: () => Promise<number>): Promise<number[]> {
  const began = performance.now();
  let count = 0;
  do count += await read();
  while (performance.now() - began < ms);
  return [count, (1000 * count) / (performance.now() - began)];
}
