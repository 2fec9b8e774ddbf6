// A node that offloads, and the nodes that are restored from it. All share one simulated store, whose
// objects the commands find in a folder.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, vi } from "vitest";
import type { SimDisk } from "../../sim/world/sim-disk.ts";
import { SimStore } from "../../sim/world/sim-store.ts";
import { Timeline } from "../../sim/world/timeline.ts";
import { chunksOf, type ObjectKey } from "../../src/adapters/object-store/object-cipher.ts";
import { REAL_PACKING } from "../../src/adapters/packing.ts";
import { concat, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";
import { bodyOf, isMarker } from "../../src/core/entries/entry.ts";
import { recordsOfBody } from "../../src/core/entries/entry-records.ts";
import type { TopicSettings } from "../../src/core/entries/topics.ts";
import type { Identity } from "../../src/core/log/protocol.ts";
import type { ObjectStorePort } from "../../src/core/ports/object-store.ts";
import type { FoundPartition } from "../../src/core/state/topic-state.ts";
import { Output } from "../../src/terminal/terminal.ts";
import type { LoneNode } from "../core/node/lone-node.ts";
import { ArchivedNode } from "./archived-node.ts";

const RELIABLE = {
  meanMicros: 2000,
  timeoutMs: 1000,
  lateMsMax: 1,
  refusedPerMille: 0,
  lostAnswerPerMille: 0,
  latePerMille: 0,
  shortReadPerMille: 0,
};

export class ObjectWorld {
  readonly timeline = new Timeline();
  readonly store = new SimStore(this.timeline, RELIABLE, new Prng("store"));
  readonly folder: string;
  /** It encrypts the objects in the folder. */
  key: ObjectKey | null = null;

  constructor(folder: string) {
    this.folder = folder;
  }

  /** The names without the claims, oldest first. */
  get names(): string[] {
    return [...this.store.objects.keys()].filter((name) => !name.includes("/claims/"));
  }

  /** Gives the folder what the simulated store has now. */
  async publish(): Promise<void> {
    rmSync(this.folder, { recursive: true, force: true });
    mkdirSync(this.folder);
    for (const [name, { bytes }] of this.store.objects) {
      const file = path.join(this.folder, name);
      mkdirSync(path.dirname(file), { recursive: true });
      const parts = this.key ? await this.key.encrypt(name, await chunksOf([bytes])) : [bytes];
      writeFileSync(file, concat(parts));
    }
  }

  get port(): ObjectStorePort {
    const keyIds = () => (this.key === null ? [] : [this.key.id]);
    return this.store.plug({
      name: "a" as NodeId,
      deliver: (arrive) => arrive(),
      get keyIds() {
        return keyIds();
      },
    });
  }
}

export const ADDRESS = "127.0.0.1:1";

export class OffloadingNode extends ArchivedNode {
  constructor(world: ObjectWorld, made?: { readonly into: string; readonly identity: Identity }) {
    const logSizes = { objectBlockBytes: 500, objectBytesMin: 1, objectBytesMax: 100_000 };
    const options = { offloadTo: world.folder, logSizes };
    const more: LoneNode = { timeline: world.timeline, store: world.port, options };
    if (made === undefined) {
      super(ADDRESS, undefined, more);
      return;
    }
    const names = readdirSync(made.into);
    const image = new Map(
      names.map((name) => [name, freeze(readFileSync(path.join(made.into, name)))]),
    );
    super(ADDRESS, undefined, {
      ...more,
      options: { ...options, clusterId: made.identity.clusterId },
      wrap: (disk) => {
        (disk as SimDisk).replace(image);
        return disk;
      },
    });
  }

  createOffloading(
    name: string,
    localRetentionMs: number,
    more: Partial<TopicSettings> = {},
  ): void {
    this.create(name, { offload: true, localRetentionMs, ...more });
  }

  partition(name: string): FoundPartition {
    return this.node.host.partition({ name, partition: 0 }) as FoundPartition;
  }

  /** Waits until the topic's local records have become an object. */
  offloadAll(name: string): void {
    const { endOffset } = this.partition(name);
    for (let left = 1000; left > 0 && this.partition(name).localStart < endOffset; left--)
      this.node.wait(500);
    expect(this.partition(name).localStart).toBe(endOffset);
  }

  /** The keys that a reader of committed records gets from the start. A fault ends the list. */
  keys(name: string, first?: number): string[] {
    const { startOffset, stableOffset } = this.partition(name);
    const keys: string[] = [];
    for (let from = first ?? startOffset; from < stableOffset;) {
      const part = { topic: { name, partition: 0 }, from, bytesMax: 1e6, wait: false };
      const answer = this.node.read(part);
      if (answer.kind !== "fetched") return [...keys, JSON.stringify(answer)];
      for (const entry of answer.entries.filter((each) => !isMarker(each))) {
        const records = recordsOfBody(entry, bodyOf(entry), REAL_PACKING) ?? [];
        keys.push(...records.map(({ key }) => String(Buffer.from(key ?? []))));
      }
      from = answer.nextOffset ?? (answer.entries.at(-1)?.partition?.offset ?? Infinity) + 1;
    }
    return keys;
  }
}

/** What a command prints to standard output, and its error. */
export async function printedBy(run: () => Promise<void>) {
  const lines: string[] = [];
  const write = vi.spyOn(Output.prototype, "write").mockImplementation(async (text) => {
    lines.push(...String(text).split("\n").slice(0, -1));
  });
  const error = await run().then(
    () => null,
    (thrown: Error) => thrown.message,
  );
  write.mockRestore();
  return { lines, error };
}
