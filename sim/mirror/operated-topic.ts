// What the operator does to one topic on both sides. It tells the checker what it has written, and
// what it has done that may stop the mirror.

import { CairnError, type TopicRecord } from "../../src/client/client.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import { nullIf, type SideName } from "../../src/mirror/side.ts";
import { type Copied, MirroredHistory } from "../checks/history/mirrored-topic.ts";
import { outcomeOf, sleep } from "../programs/program-host.ts";
import { LONG_TOMBSTONE_MS, type PlannedTopic, type Write } from "./mirror-plan.ts";
import type { OperatedCluster } from "./operated-cluster.ts";
import type { Witness } from "./situations.ts";

const KEYS = 6;
/** It fills segments, so that compaction runs. */
const PADDING = " ".repeat(300);
/** How long a transaction stays open. */
const OPEN_MS = 30;

export class OperatedTopic {
  readonly checker: MirroredHistory;
  readonly planned: PlannedTopic;
  /** Whether another program has appended to a copy. */
  isShared = false;
  readonly #sides: Readonly<Record<SideName, OperatedCluster>>;
  readonly #prng: Prng;
  readonly #witness: Witness;
  #serial = 0;
  #wasTrimmed = false;

  constructor(
    planned: PlannedTopic,
    sides: Readonly<Record<SideName, OperatedCluster>>,
    prng: Prng,
    witness: Witness,
  ) {
    this.planned = planned;
    this.checker = new MirroredHistory(planned.name, planned.tombstoneMs !== null);
    this.#sides = sides;
    this.#prng = prng;
    this.#witness = witness;
  }

  async create(): Promise<void> {
    const { name, partitions, tombstoneMs } = this.planned;
    this.checker.tails = Array(partitions).fill(null);
    if (name === DEFAULT_TOPIC) return;
    const settings =
      tombstoneMs === null ? {} : ({ cleanup: "compact", compactAfterMs: 0, tombstoneMs } as const);
    await this.#sides.source.client.createTopic(name, { partitions, settings });
  }

  /** Writes `count` records to each partition. */
  async write(how: Write, count: number): Promise<void> {
    const { client } = this.#sides.source;
    const { name } = this.planned;
    for (const partition of this.checker.tails.keys()) {
      const records = Array.from({ length: count }, () => this.#drawRecord(how, count));
      const given = records.map(({ serial, ...rest }) => ({
        ...rest,
        headers: { serial: `${serial}` },
      }));
      const appended =
        how === "commit" || how === "abort"
          ? await client
              .transaction(async (tx) => {
                const result = await tx.topic(name).append(given, { partition });
                await sleep(OPEN_MS);
                if (how === "abort") throw new CairnError("cancelled", "the writer aborts");
                return result;
              })
              .catch(nullIf("cancelled"))
          : await client.topic(name).append(given, { partition });
      const first = appended?.[0]?.offset;
      if (first === undefined) continue;
      for (const [nth, record] of records.entries())
        this.checker.committed({ ...record, partition, offset: first + nth });
      const serials = records.map(({ serial }) => serial).join();
      this.#witness.tell(`${name}/${partition} has records ${serials} from offset ${first} on`);
    }
  }

  /** Large batches only fill segments, so their keys do not replace tombstones. */
  #drawRecord(how: Write, count: number): Omit<Copied, "partition"> {
    const serial = ++this.#serial;
    const key = `${count > KEYS ? "filler" : "key"}-${this.#prng.below(KEYS)}`;
    return { serial, key, value: how === "delete-keys" ? null : serial + PADDING };
  }

  /** Trims all but the last `kept` offsets of each partition. The target had `copy` just before. */
  async trim(kept: number, copy: readonly Copied[]): Promise<void> {
    const topic = this.#sides.source.client.topic(this.planned.name);
    const serials = new Set(copy.map(({ serial }) => serial));
    for (const partition of this.checker.tails.keys()) {
      const before = Math.max(0, (await topic.checkTail({ partition })) - kept);
      const records = this.checker.list(partition);
      const next = (records.findLast(({ serial }) => serials.has(serial))?.offset ?? -1) + 1;
      for (const record of records) record.isTrimmed ||= record.offset < before;
      // The mirror cannot know whether trimmed offsets had records.
      if (next < before) this.checker.causes.add("gap");
      if (records.some(({ offset }) => offset >= next && offset < before))
        this.#witness.reach("a trim passes uncopied records");
      this.#wasTrimmed = true;
      await topic.trim(before, { partition });
    }
  }

  async grow(): Promise<void> {
    const { name, tombstoneMs } = this.planned;
    if (name === DEFAULT_TOPIC || tombstoneMs !== null || this.checker.tails.length > 2) return;
    const partitions = this.checker.tails.push(null);
    await this.#sides.source.client.configureTopic(name, { partitions });
    this.#witness.reach("a topic gets a partition");
  }

  /** Raises `tombstoneMs`, which brings no expired tombstone back. */
  async keepTombstones(): Promise<void> {
    const settings = { tombstoneMs: LONG_TOMBSTONE_MS };
    await this.#sides.source.client.configureTopic(this.planned.name, { settings });
  }

  /** Appends to the copy without a pause, as the mirror of a second source may. */
  async appendToCopy(count: number): Promise<void> {
    const topic = this.#sides.target.client.topic(this.planned.name);
    this.isShared = true;
    for (let nth = 0; nth < count; nth++) {
      const append = topic.append([{ key: "other", value: "x" }], { partition: 0 });
      if ((await outcomeOf(append)) instanceof CairnError) return;
    }
    this.#witness.reach("another program appends to the copy");
  }

  /** The source gets a new topic of the same name at once. */
  async delete(side: SideName): Promise<void> {
    const { name } = this.planned;
    if (name === DEFAULT_TOPIC) return;
    if (side === "target") {
      this.lostCopy();
      this.checker.reported.clear();
    }
    const deleted = this.#sides[side].client.deleteTopic(name);
    if ((await deleted.catch(nullIf("unknown-topic"))) === null) return;
    this.#witness.reach(`the ${side} deletes a topic`);
    if (side === "source") await this.create();
  }

  /** The target is about to lose records, which the source may have trimmed. */
  lostCopy(): void {
    if (this.#wasTrimmed) this.checker.causes.add("gap");
  }

  /** The records that the operator has written, as a client reads them on this side. */
  async read(side: SideName): Promise<Copied[]> {
    const reading = this.#sides[side].client.topic(this.planned.name).read();
    const records = (await Array.fromAsync(reading).catch(nullIf("unknown-topic"))) ?? [];
    return records.map(parseRecord).filter(({ key }) => key !== "other");
  }
}

function parseRecord({ partition, key, value, isNull, headers }: TopicRecord): Copied {
  const text = (bytes: Uint8Array | null | undefined) => Buffer.from(bytes ?? []).toString();
  const serial = Number(text(headers?.[0]?.value));
  return { partition, serial, key: text(key), value: isNull === true ? null : text(value) };
}
