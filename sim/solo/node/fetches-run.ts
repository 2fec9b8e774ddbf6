// Runs the fetches of a node alone. Records are committed, trimmed and deleted while fetches wait
// and while the log reads for them. A reader must not miss a record without being told, and must
// not wait for a record that is there.

import { controlDraft } from "../../../src/base/control.ts";
import { type Entry, pointAfter } from "../../../src/base/entry.ts";
import type { Fault } from "../../../src/base/faults.ts";
import type { LogIndex, Offset, PartitionId, RequestId, WallMs } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { LogRead, ReadFrom } from "../../../src/log/protocol.ts";
import { byIndexOfDefault } from "../../../src/log/reads/reader.ts";
import { Fetches, type FetchRequest } from "../../../src/node/requests/fetches.ts";
import type { FetchSource } from "../../../src/node/requests/partition-scan.ts";
import { type Answer, DEFAULT_PLACE } from "../../../src/ports/client-requests.ts";
import { answerOf } from "../../checks/disk/trial-log.ts";
import { demand, demandSame } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";
import { recordsDraft } from "../state/state-proposals.ts";

type Fetch = Extract<FetchRequest, { kind: "fetch" }>;

const FETCHES_MAX = 6;
/** Each topic has the name of its cleanup. */
const TOPICS = ["delete", "delete", "compact"] as const;

/** What clients may read of a partition. The default topic has the id 0. */
interface Bounds {
  readonly id: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

interface Open {
  readonly fetch: Fetch;
  /** At the time of the request; null if the topic did not exist. */
  readonly began: Bounds | null;
  readonly openCount: number;
  isCancelled: boolean;
  /** The log has lacked records before their trim was committed. */
  hasLacked: boolean;
}

export class FetchesRun {
  readonly #prng: Prng;
  readonly #log = new SoloLog();
  readonly #source: FetchSource & { log: { origin: { index: LogIndex } }; isBehind: boolean };
  readonly #fetches: Fetches;
  readonly #open = new Map<RequestId, Open>();
  /** Each call ends a read of the log. */
  readonly #reads: (() => void)[] = [];
  /** The start of each partition, also by trims that are not committed. */
  readonly #starts = new Map<number, number>();
  readonly #removed = new Set<Entry>();
  #lacks = false;
  #lastId = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    const { state } = this.#log;
    this.#source = {
      log: { origin: { index: 0 as LogIndex } },
      isBehind: false,
      state,
      read: (_now, { from: asked, lastIndex }, then) => {
        const from = byIndexOfDefault(asked);
        const early = prng.chance(1, 2) ? this.#read(from, lastIndex) : null;
        this.#reads.push(() => then(early ?? this.#read(from, lastIndex), this.#log.instant));
      },
    };
    const output = { answer: (answer: Answer) => this.#answered(answer) };
    this.#fetches = new Fetches(this.#source, output, FETCHES_MAX);
  }

  step(): void {
    const [prng, log] = [this.#prng, this.#log];
    const what = prng.below(40);
    const topic = prng.pick([null, ...TOPICS]);
    log.now += prng.below(2);
    if (what < 11) {
      const draft = recordsDraft(log.time, { count: prng.between(1, 2) });
      if (topic === null) log.append(draft);
      else log.appendTo(topic, 0, draft);
    } else if (what < 13 && topic !== null) {
      log.changeTopic(topic, 1, prng.chance(1, 5) ? null : { cleanup: topic });
    } else if (what < 16) this.#trim(topic);
    else if (what < 18) this.#remove();
    else if (what < 19) this.#makeRoom();
    else if (what < 24) this.#commit(prng.below(3));
    else if (what < 31) this.#request(topic);
    else if (what < 33) this.#cancel(prng.pick([this.#lastId as RequestId, ...this.#open.keys()]));
    else if (what < 39) this.#reads.splice(prng.below(3), 1)[0]?.();
    else this.#settle();
    demandSame("the number of open fetches", this.#fetches.size, this.#open.size);
  }

  end(): void {
    this.#fetches.refuseAll({ code: "not-serving", state: "stopping" });
    demand(this.#open.size === 0, "a node that stops answers all fetches");
    this.#settle();
  }

  #commit(leftCount: number): void {
    const { entries, state, instant } = this.#log;
    if (entries.length - leftCount <= state.committed.index) return;
    const committed = entries.slice(state.committed.index, entries.length - leftCount);
    this.#log.commit(entries.length - leftCount);
    for (const entry of committed) this.#fetches.entryCommitted(entry);
    if (leftCount === 0) [this.#lacks, this.#source.isBehind] = [false, false];
    this.#fetches.advanced(instant);
  }

  #trim(name: string | null): void {
    const log = this.#log;
    const found =
      name === null ? { id: 0 } : log.state.topics.lastPartition({ name, partition: 0 });
    if ("fault" in found) return;
    const records = this.#recordsOf(found.id, log.entries.length);
    const end = endOf(records.at(-1));
    const startOffset = (end - this.#prng.below(5)) as Offset;
    if (startOffset <= (this.#starts.get(found.id) ?? 0)) return;
    this.#starts.set(found.id, startOffset);
    const kept = records.find((entry) => endOf(entry) > startOffset);
    const keptFrom = (kept?.index ?? log.entries.length + 1) as LogIndex;
    const of = name === null ? {} : { partition: { id: found.id as PartitionId, keptFrom } };
    log.append(controlDraft({ kind: "trim", startOffset, ...of }, log.time));
  }

  /** Trims all topics, so that the start of the log can move. */
  #makeRoom(): void {
    this.#trim(null);
    this.#commit(0);
    for (const name of TOPICS) this.#trim(name);
    this.#remove();
  }

  /**
   * Trimmed records leave the log. Those of topics may leave before this node knows of the trim:
   * any of them if it is behind its leader, and the first ones if its disk is full.
   */
  #remove(): void {
    const [{ entries, state }, source] = [this.#log, this.#source];
    const isTrimmed = (entry: Entry) => {
      const id = entry.partition?.id;
      return endOf(entry) <= (id === undefined ? state.startOffset : (this.#starts.get(id) ?? 0));
    };
    const rest = entries.slice(source.log.origin.index, state.committed.index);
    if (this.#prng.chance(1, 2)) {
      source.isBehind = true;
      for (const entry of rest.slice(-20)) {
        const isOfGapless = state.topics.placeOf(entry.partition?.id as PartitionId)?.topic;
        if (isOfGapless === "delete" && isTrimmed(entry) && this.#prng.chance(1, 2))
          this.#removed.add(entry);
      }
    } else {
      for (const entry of rest) {
        const isGone = entry.partition && state.topics.placeOf(entry.partition.id) === null;
        if (entry.control === undefined && !isGone && !isTrimmed(entry)) break;
        this.#removed.add(entry);
        source.log.origin.index = entry.index;
      }
    }
    this.#lacks = true;
    for (const open of this.#open.values()) open.hasLacked = true;
  }

  #read(from: ReadFrom, lastIndex: number): LogRead {
    const { entries, state } = this.#log;
    const startsAfter = this.#source.log.origin.index;
    const before = entries[startsAfter - 1];
    const startOffset = before === undefined ? (0 as Offset) : pointAfter(before).endOffset;
    if (from.kind === "offset" && from.offset < startOffset) {
      const range = { offset: from.offset, startOffset, endOffset: state.end.endOffset };
      return { kind: "failed", readId: 0, fault: { code: "offset-out-of-range", ...range } };
    }
    const found = answerOf(entries.slice(startsAfter, lastIndex), from);
    const kept = "partition" in from ? found.filter((entry) => !this.#removed.has(entry)) : found;
    return { kind: "entries", readId: 0, entries: kept.slice(0, this.#prng.pick([1, 2, 9])) };
  }

  #request(name: string | null): void {
    const [prng, log] = [this.#prng, this.#log];
    const topic = name === null ? {} : { topic: { name, partition: 0 } };
    const began = this.#boundsOf(topic);
    const near = prng.pick([began?.startOffset, began?.endOffset]) ?? 0;
    const notBefore = (log.time + prng.pick([-40, -9, -3, 0, 4])) as WallMs;
    const from = Math.max(0, near + prng.between(-1, 2)) as Offset;
    const place = prng.chance(1, 3) ? { from: 0 as Offset, notBefore } : { from };
    const requestId = ++this.#lastId as RequestId;
    const fetch: Fetch = {
      kind: "fetch",
      requestId,
      ...topic,
      ...place,
      bytesMax: 1000,
      wait: prng.chance(2, 3),
    };
    const flags = { isCancelled: false, hasLacked: this.#lacks };
    this.#open.set(requestId, { fetch, began, openCount: this.#open.size, ...flags });
    this.#fetches.request(log.instant, fetch);
    demand(this.#open.size <= FETCHES_MAX, "the number of fetches is limited");
  }

  #cancel(requestId: RequestId): void {
    const open = this.#open.get(requestId);
    if (open !== undefined) open.isCancelled = true;
    this.#fetches.maybeCancel(requestId);
  }

  /** Once the log has ended all reads, a fetch is open only if it has nothing to read. */
  #settle(): void {
    if (this.#lacks) this.#log.append(recordsDraft(this.#log.time, {}));
    if (this.#lacks) this.#commit(0);
    for (let count = 0; this.#reads.length > 0; count++) {
      demand(count < 2000, "a fetch does not read for ever");
      this.#reads.shift()?.();
    }
    for (const { fetch, began, isCancelled } of this.#open.values()) {
      const bounds = this.#boundsOf(fetch);
      demand(fetch.wait && !isCancelled, "a fetch waits only if its client wants that", fetch);
      demand(bounds !== null && bounds.id === began?.id, "no fetch waits for a deleted topic");
      demand(this.#firstFor(fetch, bounds) === undefined, "no fetch waits in vain", fetch, bounds);
    }
  }

  #answered(answer: Answer): void {
    const open = this.#open.get(answer.requestId);
    demand(open !== undefined, "a fetch is answered once", answer.requestId);
    this.#open.delete(answer.requestId);
    const { fetch, began } = open;
    const bounds = this.#boundsOf(fetch);
    if (answer.kind === "fault") {
      const isRight = this.#isReason(answer.fault, open, bounds);
      demand(isRight, "a refusal has a true reason", fetch, began, bounds, answer.fault);
      return;
    }
    demand(answer.kind === "fetched" && bounds !== null && bounds.id === began?.id, "it is there");
    demandSame("the end in an answer", answer.endOffset, bounds.endOffset);
    const records = this.#recordsOf(bounds.id);
    const [first] = answer.entries;
    const facts = [fetch, began, bounds, answer.entries.map(endOf)];
    const at = records.indexOf(first as Entry);
    const isInRow = answer.entries.every((entry, nth) => entry === records[at + nth]);
    demand(first !== undefined && isInRow, "an answer has committed records in a row", ...facts);
    const isWanted = endOf(first) > Math.max(fetch.from, began.startOffset);
    demand(isWanted && first.timestamp >= (fetch.notBefore ?? 0), "it was asked for", ...facts);
    // Only a reader by time, or of a compacted topic, may pass over trimmed records.
    const maySkip = fetch.notBefore !== undefined || fetch.topic?.name === "compact";
    const due = this.#firstFor(fetch, maySkip ? bounds : { ...bounds, startOffset: 0 });
    demand(first.index <= (due ?? first).index, "a reader misses no record", ...facts);
  }

  #isReason(fault: Fault, open: Open, bounds: Bounds | null): boolean {
    const { fetch, began } = open;
    if (fault.code === "cancelled") return open.isCancelled;
    if (fault.code === "overloaded") return open.openCount >= FETCHES_MAX;
    if (fault.code === "not-serving") return fault.state === "stopping" || open.hasLacked;
    if (began === null || bounds?.id !== began.id) return fault.code.includes("topic");
    if (fault.code !== "offset-out-of-range" || fault.endOffset > bounds.endOffset) return false;
    const isTrimmed = fetch.notBefore === undefined && fetch.from < bounds.startOffset;
    if (isTrimmed && fetch.topic?.name !== "compact") return true;
    return !fetch.wait && endOf(this.#firstFor(fetch, bounds), Infinity) > began.endOffset;
  }

  /** The first committed entry that a fetch asks for. A search finds only what the log has. */
  #firstFor({ from, notBefore }: Fetch, { id, startOffset }: Bounds): Entry | undefined {
    return this.#recordsOf(id).find((entry) => {
      if (endOf(entry) <= Math.max(from, startOffset)) return false;
      return notBefore === undefined || (entry.timestamp >= notBefore && !this.#removed.has(entry));
    });
  }

  #boundsOf({ topic }: Pick<Fetch, "topic">): Bounds | null {
    const found = this.#log.state.topics.committedPartition(topic ?? DEFAULT_PLACE);
    return "fault" in found ? null : found;
  }

  #recordsOf(id: number, lastIndex: number = this.#log.state.committed.index): Entry[] {
    return this.#log.entries.filter(({ control, partition, index }) => {
      return control === undefined && (partition?.id ?? 0) === id && index <= lastIndex;
    });
  }
}

/** The offset after the records of an entry, in its own partition. */
function endOf(entry: Entry | undefined, otherwise = 0): number {
  if (entry === undefined) return otherwise;
  const { offset, count } = entry.partition ?? entry;
  return offset + count;
}
