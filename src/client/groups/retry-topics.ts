// Retries that wait for minutes or hours. A failed record is copied to a topic of its group, which the
// worker also reads. There is one such topic for each source and delay, so records are due in order.
// The topics have no retention: the worker trims what the group has finished.

import { createHash } from "node:crypto";
import { DEAD_HEADER_PREFIX, RETRY_TOPIC } from "../../base/dead-letters.ts";
import { isCount } from "../../base/ids.ts";
import type { TopicDescription } from "../../proto/rpc-messages.ts";
import { untilAborted } from "../abort-signals.ts";
import { CairnError, remedyOf } from "../errors.ts";
import { type LogRecord, recordFrom, textOf } from "../reads/reader.ts";
import { moveRecord, type Original, type Ownership } from "./dead-letters.ts";
import { errorText } from "./error-texts.ts";
import type { MemberClock } from "./member-ports.ts";
import { type GroupClient, listGroupsCall, memberClock, offsetsOf } from "./remote-group.ts";

/** With this prefix, the header does not count against the limit on a record's size. */
const HEADER = `${DEAD_HEADER_PREFIX}retry`;
const ERROR_LENGTH_MAX = 100;
const UNITS_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
const PARTITIONS_MAX = 16;
const SETTINGS = { retentionMs: null, retentionBytes: null };
const TRIM_EVERY_MS = 60_000;
/** How long one reading of the log's time is used for new batches. */
const READING_MS = 5000;
const RETRY_PAUSE_MS = 500;

export class RetryTopics {
  readonly #client: GroupClient;
  readonly #clock: MemberClock;
  readonly #group: string;
  readonly #delaysMs: readonly number[];
  readonly #stop: AbortSignal;
  readonly #byName = new Map<string, { readonly source: string; readonly delayMs: number }>();
  /** At `at` on the member's clock, the log's time was at least `logMs`. */
  #reading = { at: -Infinity, logMs: 0 };

  constructor(client: GroupClient, group: string, delaysMs: readonly number[], stop: AbortSignal) {
    this.#client = client;
    this.#clock = memberClock(client.time);
    this.#group = group;
    this.#delaysMs = delaysMs;
    this.#stop = stop;
  }

  /** Creates the topics and returns their names, with those of delays that the group used earlier. */
  async open(sources: readonly string[]): Promise<readonly string[]> {
    const [{ topics }, signal] = [this.#client, this.#stop];
    const all = await topics.list({ signal });
    const prefix = prefixOf(this.#group);
    for (const topic of all) {
      const [, group, count, unit = "", source = ""] = RETRY_TOPIC.exec(topic.name) ?? [];
      if (group !== prefix || !sources.includes(source)) continue;
      checkSettings(topic);
      this.#byName.set(topic.name, { source, delayMs: Number(count) * (UNITS_MS[unit] ?? 1) });
    }
    for (const source of sources) {
      const count = all.find(({ name }) => name === source)?.partitions.length ?? 1;
      const partitions = Math.min(count, PARTITIONS_MAX);
      for (const delayMs of this.#delaysMs) {
        const name = retryTopicName(this.#group, delayMs, source);
        if (this.#byName.has(name)) continue;
        await topics.create(name, { partitions, settings: SETTINGS, ifMissing: true, signal });
        this.#byName.set(name, { source, delayMs });
      }
    }
    void this.#keepTrimming();
    return [...this.#byName.keys()];
  }

  /** Undefined for any other topic. */
  delayOf(topic: string): number | undefined {
    return this.#byName.get(topic)?.delayMs;
  }

  hasDelayFor({ delays }: Original): boolean {
    return delays < this.#delaysMs.length;
  }

  /** True when the retry is durable. False if the partition is lost or recalled before. */
  postpone(owned: Ownership, original: Original, error: unknown): Promise<boolean> {
    const { topic, partition, record, attempts, delays } = original;
    // Without `createdMs`, the copy is read with the log's time.
    const { createdMs, headers = [], ...rest } = record;
    const { offset, timestampMs } = record;
    const facts = { partition, offset, timestampMs, createdMs, attempts, delays: delays + 1 };
    const value = JSON.stringify({ ...facts, error: errorText(error).slice(0, ERROR_LENGTH_MAX) });
    const copy = { ...rest, headers: [...headers, { name: HEADER, value }] };
    const name = retryTopicName(this.#group, this.#delaysMs[delays] as number, topic);
    return moveRecord(this.#client, owned, this.#stop, { name, original, error, copy });
  }

  /** Undefined for any other topic. A record that no worker has postponed keeps its own place. */
  originalOf(name: string, copy: LogRecord): Original | undefined {
    const topic = this.#byName.get(name)?.source;
    if (topic === undefined) return undefined;
    const facts = factsOf(copy);
    if (facts === null)
      return { topic, partition: copy.partition ?? 0, record: copy, attempts: 0, delays: 0 };
    const { partition, offset, timestampMs, createdMs, attempts, delays } = facts;
    const { headers = [], ...rest } = copy;
    const record = recordFrom({
      ...{ ...rest, partition, offset, timestampMs },
      ...(createdMs !== undefined && { createdMs }),
      ...(headers.length > 1 && { headers: headers.slice(0, -1) }),
    });
    return { topic, partition, record, attempts, delays };
  }

  /**
   * When the records that have just arrived are due, on the member's clock. This computer's date may
   * be wrong, so the time comes from the log, which stamps the group at each commit.
   */
  async dueTimes(
    delayMs: number,
    commit: () => Promise<void>,
    signal: AbortSignal,
  ): Promise<(record: LogRecord) => number> {
    const arrivedAt = this.#clock.now();
    while (this.#reading.at < arrivedAt - READING_MS) {
      await commit();
      try {
        const { groups } = await this.#client.call(listGroupsCall(this.#group, null, signal));
        this.#reading = { at: this.#clock.now(), logMs: groups[0]?.changedMs ?? 0 };
      } catch (error) {
        if (signal.aborted || remedyOf(error as CairnError) === "give-up") throw error;
        await this.#clock.pause(RETRY_PAUSE_MS);
      }
    }
    const { at, logMs } = this.#reading;
    return ({ timestampMs }) => Math.min(arrivedAt, at + timestampMs - logMs) + delayMs;
  }

  async #keepTrimming(): Promise<void> {
    while (!this.#stop.aborted) {
      await this.#trim().catch((error: CairnError) => {
        if (error.code === "permission-denied")
          warn(`finished retries cannot be deleted: ${error.message}`);
      });
      await untilAborted([this.#stop], (wake) => this.#clock.alarm(TRIM_EVERY_MS, wake));
    }
  }

  async #trim(): Promise<void> {
    const [{ topics }, signal] = [this.#client, this.#stop];
    const offsets = await offsetsOf(this.#client, this.#group, signal);
    for (const name of this.#byName.keys()) {
      const { partitions } = await topics.describe(name, { signal });
      for (const { partition: place, offset } of offsets) {
        if (place?.topic === name && offset > (partitions[place.partition]?.startOffset ?? offset))
          await topics.get(name).trim(offset, { partition: place.partition, signal });
      }
    }
  }
}

export function retryTopicName(group: string, delayMs: number, source: string): string {
  const [unit, ms] = Object.entries(UNITS_MS).find(([, each]) => delayMs % each === 0) ?? ["ms", 1];
  return `${retryTopicPrefix(group)}${delayMs / ms}${unit}.${source}`;
}

export function retryTopicPrefix(group: string): string {
  return `${prefixOf(group)}.retry-`;
}

/** A group may have any name, and two topics cannot differ only by case. A hash keeps such groups apart. */
function prefixOf(group: string): string {
  const plain = group
    .toLowerCase()
    .replace(/[^a-z0-9_-]/g, "_")
    .slice(0, 64);
  if (plain === group) return group;
  return `${plain}-${createHash("sha256").update(group).digest("hex").slice(0, 12)}`;
}

function checkSettings({ name, settings }: TopicDescription): void {
  const flags = "--retention unlimited --retention-bytes unlimited";
  if (settings.cleanup !== "delete") {
    const remedy = `run: cairn topics configure ${name} --cleanup delete ${flags}`;
    throw new CairnError("malformed", `compaction would delete waiting retries; ${remedy}`);
  }
  if ((settings.retentionMs ?? settings.retentionBytes ?? null) === null) return;
  warn(`retention may delete waiting retries; run: cairn topics configure ${name} ${flags}`);
}

function warn(what: string): void {
  process.emitWarning(`cairnlog: ${what}`, { code: "CAIRN_RETRY_TOPIC" });
}

const COUNTS = ["partition", "offset", "timestampMs", "attempts", "delays"] as const;
type Facts = Record<(typeof COUNTS)[number], number> & { readonly createdMs?: number };

function factsOf({ headers }: LogRecord): Facts | null {
  const header = headers?.at(-1);
  if (header?.name !== HEADER) return null;
  try {
    const facts: Facts = JSON.parse(textOf(header.value));
    return COUNTS.every((name) => isCount(facts[name])) ? facts : null;
  } catch {
    return null;
  }
}
