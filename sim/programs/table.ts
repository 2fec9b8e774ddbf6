// Tables of a compacted topic whose tombstones expire quickly, while a writer sets and deletes keys, also in
// transactions that abort and with values that do not decode. One table is cut off for a long time, and
// others load meanwhile. The program notes what each table shows, and then compares that with the log.

import {
  type CairnClient,
  CairnError,
  type RecordInput,
  type Table,
  type TopicAppendResult,
} from "../../src/client/client.ts";
import { checkSighting, type Sighting, type TableWrite } from "../checks/history/tables.ts";
import { type ProgramOf, WORKERS_PREFIX } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { createOwnTopic, maybeReport, persist, repeat, report } from "./schedule.ts";

/** A table, and the offsets that it has promised to have. */
interface Watched {
  readonly name: string;
  readonly table: Table<number>;
  readonly ends: number[];
}

type Way = "plain" | "commits" | "aborts";
/** Null unless the records are known to be committed. */
type Appended = TopicAppendResult | null;

const VALUES = ["valid", "valid", "valid", "valid", "none", "none", "invalid"] as const;
const OPTIONS = { attemptTimeoutMs: 250, timeoutMs: 3000 };
/** This table leaves invalid values out. The others throw for them, as by default. */
const TOLERANT = "far";
const LOOK_MS = 25;
const FILL_MS = 100;
/** So many writes fill the segment that has the tombstones. */
const FILLS = 4;
/** It fills segments, so that compaction runs. */
const PADDING = " ".repeat(200);
const INVALID = `{${PADDING}`;

export class TableProgram {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"tables">;
  readonly #topic: string;
  readonly #sightings: (Sighting & { readonly summary: string })[] = [];
  /** The ends of the acknowledged writes, by partition. */
  readonly #acknowledged: number[] = [];
  /** Writes are numbered, and each value is the number of its write. */
  #writes = 0;
  #isOver = false;

  constructor(environment: ProgramEnvironment, planned: ProgramOf<"tables">, id: number) {
    this.#environment = environment;
    this.#planned = planned;
    this.#topic = `${WORKERS_PREFIX}table-${id}`;
  }

  async run(): Promise<void> {
    const environment = this.#environment;
    const { atMs, partitions, tombstoneMs, keys } = this.#planned;
    await sleep(atMs);
    const client = environment.connect(OPTIONS);
    const settings = { cleanup: "compact", compactAfterMs: 0, tombstoneMs } as const;
    if (await createOwnTopic(environment, client, this.#topic, { partitions, settings })) {
      await this.#write(client, keys, "plain");
      let isCut = false;
      const distant = environment.connect(OPTIONS, { cutUntil: 0, isCutFrom: () => isCut });
      const [near, far] = [await this.#load(client, "near"), await this.#load(distant, "far")];
      const looks = [this.#keepLooking(near), this.#keepLooking(far)];
      await repeat(environment, { ...this.#planned, atMs: 0 }, () => this.#step(client, near));
      await environment.healed;
      isCut = true;
      environment.note?.('the client of the table "far" is cut off');
      await this.#outlastTombstones(client);
      isCut = false;
      environment.note?.('the client of the table "far" is connected again');
      for (const each of [near, far, await this.#load(client, "last")]) await this.#catchUp(each);
      this.#isOver = true;
      await Promise.all(looks);
      distant.destroy();
      this.#check();
    }
    client.destroy();
  }

  async #step(client: CairnClient, near: Watched): Promise<void> {
    const { prng } = this.#environment;
    const how = prng.pick(["plain", "plain", "commits", "aborts"] as const);
    const appended = await this.#write(client, prng.between(1, 6), how);
    if (prng.chance(1, 4)) (await this.#load(client, "new")).table.close();
    if (appended === null || (await outcomeOf(near.table.waitFor(appended)))) return;
    for (const { partition, offset, count } of appended) near.ends[partition] = offset + count;
    this.#look(near);
  }

  /** Deletes some keys, seals their segment with others, and waits until the tombstones can have expired. */
  async #outlastTombstones(client: CairnClient): Promise<void> {
    const { keys, absenceMs } = this.#planned;
    const deleted = Array.from({ length: keys >> 1 }, (_, n) => this.#record(`key-${n}`, "none"));
    await this.#append(client, deleted, "plain");
    if (absenceMs === 0) return;
    const absence = sleep(absenceMs);
    for (let nth = 0; nth < FILLS; nth++, await sleep(FILL_MS))
      await this.#write(client, 12, "plain", "filler");
    await absence;
  }

  #write(client: CairnClient, count: number, how: Way, prefix = "key"): Promise<Appended> {
    const { prng } = this.#environment;
    const records = Array.from({ length: count }, () =>
      this.#record(`${prefix}-${prng.below(this.#planned.keys)}`, prng.pick(VALUES)),
    );
    return this.#append(client, records, how);
  }

  #record(key: string, kind: (typeof VALUES)[number]): RecordInput {
    const write = `${++this.#writes}`;
    const value = { valid: write + PADDING, invalid: INVALID, none: null }[kind];
    return { key, value, headers: { write } };
  }

  async #append(client: CairnClient, records: RecordInput[], how: Way): Promise<Appended> {
    const appended = await outcomeOf(
      how === "plain"
        ? client.topic(this.#topic).append(records)
        : client.transaction(
            async (tx) => {
              const result = await tx.topic(this.#topic).append(records);
              await sleep(2 * LOOK_MS);
              if (how === "aborts") throw new CairnError("cancelled", "the writer aborts");
              return result;
            },
            { timeoutMs: 1000 },
          ),
    );
    if (appended instanceof CairnError) return null;
    for (const { partition, offset, count } of appended)
      this.#acknowledged[partition] = offset + count;
    return appended;
  }

  async #load(client: CairnClient, name: string): Promise<Watched> {
    const topic = client.topic<number>(this.#topic, { codec: "json" });
    const ends = [...this.#acknowledged];
    const options = name === TOLERANT ? { onInvalid: () => undefined } : {};
    const watched = { name, ends, table: await persist(() => client.table(topic, options)) };
    this.#look(watched);
    return watched;
  }

  async #catchUp(watched: Watched): Promise<void> {
    this.#environment.waitsFor(`the table "${watched.name}" of ${this.#topic} does not catch up`);
    const ends = [...this.#acknowledged];
    await persist(() => watched.table.waitFor());
    Object.assign(watched.ends, ends);
    this.#look(watched);
    this.#environment.waitsFor(null);
  }

  /** Also keeps a map by the table's changes alone, which must always equal the table. */
  async #keepLooking(watched: Watched): Promise<void> {
    const { name, table } = watched;
    const told = readRows(table).rows;
    const fail = (but: string) =>
      report(this.#environment, "table-tells", `the table "${name}" of ${this.#topic}`, but);
    table.onChange(({ key, value, previous }) => {
      if (previous !== told.get(key)) fail(`${key} was ${told.get(key)}, not ${previous}`);
      if (value === undefined) told.delete(key);
      else told.set(key, value);
    });
    for (; !this.#isOver; await sleep(LOOK_MS)) this.#look(watched);
    const { rows } = readRows(table);
    for (const key of new Set([...told.keys(), ...rows.keys()]))
      if (told.get(key) !== rows.get(key))
        fail(`it has told of ${key} as ${told.get(key)}, and has ${rows.get(key)}`);
  }

  #look({ name, table, ends }: Watched): void {
    const { rows, invalid } = readRows(table);
    const summary = `${ends} ${[...rows]} ${[...invalid]}`;
    if (this.#sightings.findLast((each) => each.table === name)?.summary === summary) return;
    const atMs = performance.now();
    this.#environment.note?.(
      `the table "${name}" shows ${[...rows].map((row) => row.join("=")).join(" ") || "nothing"}`,
    );
    this.#sightings.push({
      table: name,
      atMs,
      rows,
      invalid: name === TOLERANT && invalid.size === 0 ? undefined : invalid,
      ends: [...ends],
      writes: this.#writes,
      summary,
    });
  }

  #check(): void {
    const text = (bytes: Uint8Array | null | undefined) => Buffer.from(bytes ?? []).toString();
    const logged = this.#environment.stage.history.loggedRecords(this.#topic);
    const writes = logged.map(({ key, value, headers, ...place }): TableWrite => {
      const number = Number(text(headers[0]?.value));
      const [isValue, isInvalid] = [Number(text(value)) === number, text(value) === INVALID];
      return { ...place, number, key: text(key), isValue, isInvalid };
    });
    for (const sighting of this.#sightings)
      maybeReport(this.#environment, checkSighting(sighting, writes));
  }
}

/** Reads each key of a table by itself, because one with an invalid value throws. */
function readRows(table: Table<number>): { rows: Map<string, number>; invalid: Set<string> } {
  const [rows, invalid] = [new Map<string, number>(), new Set<string>()];
  for (const key of table.keys()) {
    try {
      rows.set(key, table.get(key) as number);
    } catch (error) {
      if (!(error instanceof CairnError) || error.code !== "malformed") throw error;
      invalid.add(key);
    }
  }
  return { rows, invalid };
}
