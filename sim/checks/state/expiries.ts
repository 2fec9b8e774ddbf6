// Checks each committed entry that removes a producer, a transactional id or a group, against the
// table in docs/reference/failure-model.md: the living are not pushed out. It shares no code with src/core/state.

import { type SettingChanges, withStandards } from "../../../src/core/entries/cluster-settings.ts";
import { type EntryHead, isMarker, partitionOf } from "../../../src/core/entries/entry.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { printOf } from "../raft/lineage.ts";
import { type CheckFinding, violated } from "../violation.ts";
import { StateModel } from "./state-model.ts";

const WEEK_MS = 7 * 24 * 3_600_000;
const COMMIT_OFFSETS_MAX = 10_000;
const KAFKA_IDS = 2 ** 48;
const TRANSIENT_EPOCHS = 0xff00_0000;

/** When something was last used. `age` is log time without its leaps. */
interface Use {
  readonly index: number;
  readonly age: number;
  readonly time: number;
}

interface Pair extends Use {
  readonly id: number;
  readonly kind: "kafka" | "library" | "chosen";
}

export class Expiries extends Checker {
  readonly #truth: GroundTruth;

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  atEnd(): void {
    const { committed, state } = this.#truth;
    const { producersMax, tableBytes } = this.stage.plan.options;
    const lacksMemory = tableBytes !== undefined;
    if (state.isDefined) this.report(checkExpiries(committed.heads, producersMax, lacksMemory));
  }
}

/**
 * The first violation, or null. `log` begins at index 1. If a voter `lacksMemory`, idle producers and
 * ids may go from a table that has room, but offsets may not.
 */
export function checkExpiries(
  log: readonly EntryHead[],
  producersMax: number,
  lacksMemory = false,
): CheckFinding | null {
  if (!log.some(isExpiry)) return null;
  const model = new IdleModel(producersMax, lacksMemory);
  for (const head of log) {
    const wrong = model.apply(head);
    if (wrong !== null) return violated("living-stay", printOf(head), wrong);
  }
  return null;
}

function isExpiry({ control }: EntryHead): boolean {
  const isOfId = control?.kind === "transaction" && control.change.kind === "expire";
  return isOfId || control?.kind === "expiry";
}

/** The log remembers so many gaps in its time. Older ones count as idle time. */
const GAPS_MAX = 64;

class IdleModel {
  readonly #state: StateModel;
  readonly #lacksMemory: boolean;
  readonly #pairs = new Map<string, Pair>();
  readonly #ids = new Map<string, Use & { producerId: number; isOpen: boolean }>();
  /** By index. */
  readonly #ages: number[] = [0];
  #changes: SettingChanges = {};
  #settings = withStandards({});
  #now: Use = { index: 0, age: 0, time: 0 };
  /** A restore has written the entries of this term. The only id that they can forget is its own. */
  #restoreTerm = 0;
  #gapCount = 0;

  constructor(producersMax: number, lacksMemory: boolean) {
    this.#lacksMemory = lacksMemory;
    this.#state = new StateModel(producersMax, Infinity);
  }

  /** What is wrong with the entry; null if nothing is. */
  apply(head: EntryHead): string | null {
    const { index, timestamp: time, control } = head;
    const stepMs = Math.min(3_600_000, Math.ceil(this.#settings["offsets-expiry-ms"] / 8));
    const passedMs = time - this.#now.time;
    const age =
      this.#now.age + Math.max(0, this.#state.isAgeing ? Math.min(stepMs, passedMs) : passedMs);
    if (this.#now.time > 0 && passedMs > stepMs) this.#gapCount++;
    this.#now = { index, age, time };
    this.#ages.push(age);
    const wrong = this.#check(head);
    this.#state.apply(head);
    this.#follow(head);
    if (control?.kind === "settings") {
      this.#changes = { ...this.#changes, ...control.changes };
      this.#settings = withStandards(this.#changes);
    }
    return wrong;
  }

  #follow(head: EntryHead): void {
    const { producerId: id, epoch, transaction, control } = head;
    if (id !== 0 && !isMarker(head)) {
      const isDrawn = epoch >= TRANSIENT_EPOCHS || transaction !== undefined;
      const kind = id >= KAFKA_IDS ? "kafka" : isDrawn ? "library" : "chosen";
      this.#pairs.set(`${partitionOf(head)}/${id}`, { ...this.#now, id, kind });
      for (const holder of this.#ids.values()) holder.isOpen ||= holder.producerId === id;
    }
    if (head.kind === "recovered") {
      this.#ids.clear();
      this.#restoreTerm = head.term;
    }
    if (control?.kind === "expiry")
      for (const { partition, id } of control.producers) this.#pairs.delete(`${partition}/${id}`);
    if (control?.kind !== "transaction") return;
    const { change } = control;
    const known = this.#ids.get(change.id);
    if (change.kind === "expire") this.#ids.delete(change.id);
    else if (known !== undefined) known.isOpen = change.kind === "add" || change.kind === "offsets";
    // Later entries may be retries, which are no use. So only the first one is certain.
    else if (change.kind === "init")
      this.#ids.set(change.id, { ...this.#now, producerId: change.newProducerId, isOpen: false });
  }

  #check({ control, term }: EntryHead): string | null {
    if (control?.kind === "transaction" && control.change.kind === "expire")
      return term === this.#restoreTerm ? null : this.#checkId(control.change.id);
    if (control?.kind !== "expiry") return null;
    const keys = control.producers.map(({ partition, id }) => `${partition}/${id}`);
    const wrong = [
      ...keys.map((key) => this.#checkPair(key, keys)),
      ...control.groups.map((name) => this.#checkGroup(name)),
    ];
    return wrong.find((each) => each !== null) ?? null;
  }

  #checkId(id: string): string | null {
    const known = this.#ids.get(id);
    if (known?.isOpen !== false) return `${id} is unknown, or has an open transaction`;
    const idleMs =
      this.#gapCount < GAPS_MAX ? this.#now.age - known.age : this.#now.time - known.time;
    if (idleMs < this.#settings["idle-grace-ms"]) return `${id} was used ${idleMs} ms ago`;
    const isFull = this.#ids.size >= 0.99 * this.#settings["transactional-ids-max"];
    const isOver = idleMs >= this.#settings["transactional-id-expiry-ms"];
    return isOver || isFull || this.#lacksMemory
      ? null
      : `${id} was used ${idleMs} ms ago, and the table has room`;
  }

  #checkGroup(name: string): string | null {
    const group = this.#state.tables.groups.get(name);
    if (group?.generation.members.length !== 0) return `${name} is unknown, or has members`;
    const idleMs = this.#now.age - (this.#ages[group.index] ?? 0);
    if (group.offsets.size === 0) return null;
    const expiryMs = this.#changes["offsets-expiry-ms"];
    if (idleMs < (expiryMs ?? WEEK_MS)) return `${name} has offsets, and was used ${idleMs} ms ago`;
    const all = [...this.#state.tables.groups.values()];
    const offsets = all.reduce((sum, each) => sum + each.offsets.size, 0);
    const isFull =
      all.length >= this.#settings["groups-max"] ||
      offsets + COMMIT_OFFSETS_MAX > this.#settings["group-offsets-max"];
    return expiryMs != null || isFull ? null : `${name} has offsets, and the tables have room`;
  }

  #checkPair(key: string, leaving: readonly string[]): string | null {
    const pair = this.#pairs.get(key);
    if (pair === undefined) return `the producer ${key} is unknown`;
    const partition = Number.parseInt(key, 10);
    const { topics } = this.#state.tables;
    const exists = [...topics.values()].some(({ partitions }) => partitions.includes(partition));
    if (partition !== 0 && !exists) return null;
    if (!this.#isSpare(pair)) return `the producer ${key} may retry, or has an open transaction`;
    if (pair.kind !== "chosen" && this.#idleMs(pair) >= this.#settings["producer-expiry-ms"])
      return null;
    if (this.#pairs.size < this.#settings["producers-max"] && !this.#lacksMemory)
      return `the producer ${key} has not expired, and the table has room`;
    // A gap in log time may make the leader take a producer for less idle, so only the order counts.
    const isBefore = (other: Pair) =>
      other.kind === "kafka" && other.index < pair.index && this.#isSpare(other);
    const stays = [...this.#pairs].find(
      ([each, other]) => isBefore(other) && !leaving.includes(each),
    );
    return stays === undefined ? null : `the producer ${stays[0]} was idle for longer than ${key}`;
  }

  /** For Kafka's producers, leaps count. */
  #idleMs({ kind, age, time }: Pair): number {
    return Math.max(this.#now.age - age, kind === "kafka" ? this.#now.time - time : 0);
  }

  #isSpare(pair: Pair): boolean {
    const graceMs = (pair.kind === "kafka" ? 1 : 12) * this.#settings["idle-grace-ms"];
    const holder = [...this.#ids.values()].find(({ producerId }) => producerId === pair.id);
    return this.#idleMs(pair) >= graceMs && holder?.isOpen !== true;
  }
}
