// Runs the fetches of a node alone. Records are committed, trimmed and deleted while fetches wait
// and while the log reads for them. A reader must not miss a record without being told, and must
// not wait for a record that is there.

import { type Fault, isFault } from "../../../src/core/base/faults.ts";
import type {
  LogIndex,
  Offset,
  PartitionId,
  RequestId,
  WallMs,
} from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import { type Entry, LOG_START, pointAfter } from "../../../src/core/entries/entry.ts";
import { DEFAULT_TOPIC } from "../../../src/core/entries/topics.ts";
import type { LogRead, ReadFrom } from "../../../src/core/log/protocol.ts";
import { byIndexOfDefault } from "../../../src/core/log/reads/reader.ts";
import type { FetchSource } from "../../../src/core/node/replica/partition-scan.ts";
import { Fetches } from "../../../src/core/node/requests/fetches.ts";
import type { Answer, FetchedPart, FetchPart } from "../../../src/core/ports/client-requests.ts";
import { answerOf } from "../../checks/disk/trial-log.ts";
import { type LongAnswer, splitAnswer } from "../../cluster/requests.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";
import { recordsDraft } from "../state/state-proposals.ts";

const PARTITIONS = 2;
const FETCHES_MAX = 6;
/** Each topic has the name of its cleanup. */
const TOPICS = ["delete", "delete", "compact"] as const;

/** What clients may read of a partition. The default topic has the id 0. */
interface Bounds {
  readonly id: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

/** One partition of a fetch. */
interface Asked {
  readonly part: FetchPart;
  /** At the time of the request; null if the topic did not exist. */
  readonly began: Bounds | null;
  /** All bounds that this partition has had since the last request. */
  seen: Bounds[];
  /** The log has lacked records before their trim was committed. */
  hasLacked: boolean;
}

interface Open {
  readonly parts: readonly Asked[];
  readonly bytesMax: number;
  readonly isKept: boolean;
  readonly openCount: number;
  isCancelled: boolean;
}

export class FetchesRun {
  readonly #prng: Prng;
  readonly #log = new SoloLog();
  readonly #source: FetchSource & { log: { origin: { index: LogIndex } }; isBehind: boolean };
  readonly #fetches: Fetches;
  readonly #open = new Map<RequestId, Open>();
  /** Answered fetches that can be continued, with null for each part that was in the answer. */
  readonly #kept = new Map<RequestId, readonly (Asked | null)[]>();
  /** Each call ends a read of the log. */
  readonly #reads: (() => void)[] = [];
  /** The start of each partition, also by trims that are not committed. */
  readonly #starts = new Map<number, number>();
  readonly #removed = new Set<Entry>();
  #lacks = false;
  #hasEnded = false;
  #lastId = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    const { state } = this.#log;
    this.#source = {
      log: { origin: { ...LOG_START } },
      isBehind: false,
      state,
      read: (_now, { from: asked, lastIndex }, then) => {
        const from = byIndexOfDefault(asked);
        const early = prng.chance(1, 2) ? this.#read(from, lastIndex) : null;
        this.#reads.push(() => then(early ?? this.#read(from, lastIndex), this.#log.instant));
      },
    };
    const output = { answer: (answer: Answer) => this.#answered(splitAnswer(answer)) };
    this.#fetches = new Fetches(this.#source, output, FETCHES_MAX, { read: () => "loading" });
  }

  step(): void {
    const [prng, log] = [this.#prng, this.#log];
    const what = prng.below(40);
    const topic = prng.pick([null, ...TOPICS]);
    log.now += prng.below(2);
    if (what < 11) {
      const draft = recordsDraft(log.time, { count: prng.between(1, 2) });
      if (topic === null) log.append(draft);
      else log.appendTo(topic, prng.below(PARTITIONS), draft);
    } else if (what < 13 && topic !== null) {
      log.changeTopic(topic, PARTITIONS, prng.chance(1, 5) ? null : { cleanup: topic });
    } else if (what < 16) this.#trim(topic, prng.below(PARTITIONS));
    else if (what < 18) this.#remove();
    else if (what < 19) this.#makeRoom();
    else if (what < 24) this.#commit(prng.below(3));
    else if (what < 31) this.#request();
    else if (what < 33) this.#cancel(prng.pick([this.#lastId as RequestId, ...this.#open.keys()]));
    else if (what < 39) this.#reads.splice(prng.below(3), 1)[0]?.();
    else this.#settle();
    demandSame("the number of open fetches", this.#fetches.size, this.#open.size);
  }

  end(): void {
    this.#hasEnded = true;
    this.#fetches.refuseAll({ code: "not-serving", state: "stopping" });
    demand(this.#open.size === 0, "a node that stops answers all fetches");
    this.#settle();
  }

  #commit(leftCount: number): void {
    const { entries, state, instant } = this.#log;
    if (entries.length - leftCount <= state.committed.index) return;
    const committed = entries.slice(state.committed.index, entries.length - leftCount);
    this.#log.commit(entries.length - leftCount);
    for (const { parts } of this.#open.values()) this.#observe(parts);
    for (const entry of committed) this.#fetches.entryCommitted(entry);
    if (leftCount === 0) [this.#lacks, this.#source.isBehind] = [false, false];
    this.#fetches.advanced(instant);
  }

  #observe(parts: readonly Asked[]): void {
    for (const { part, began, seen } of parts) {
      const bounds = this.#boundsOf(part);
      if (bounds !== null && bounds.id === began?.id) seen.push(bounds);
    }
  }

  #trim(name: string | null, partition = 0): void {
    const log = this.#log;
    const found = name === null ? { id: 0 } : log.state.topics.lastPartition({ name, partition });
    if (isFault(found)) return;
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
    for (const name of TOPICS) for (let nth = 0; nth < PARTITIONS; nth++) this.#trim(name, nth);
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
    for (const { parts } of this.#open.values()) for (const asked of parts) asked.hasLacked = true;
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

  #drawPart(): Asked {
    const prng = this.#prng;
    const name = prng.pick([DEFAULT_TOPIC, ...TOPICS]);
    const topic = { name, partition: name === DEFAULT_TOPIC ? 0 : prng.below(PARTITIONS) };
    const began = this.#boundsOf({ topic });
    const near = prng.pick([began?.startOffset, began?.endOffset]) ?? 0;
    const notBefore = (this.#log.time + prng.pick([-40, -9, -3, 0, 4])) as WallMs;
    const from = Math.max(0, near + prng.between(-1, 2)) as Offset;
    const place = prng.chance(1, 3) ? { from: 0 as Offset, notBefore } : { from };
    const part = { topic, ...place, bytesMax: 1000, wait: prng.chance(2, 3) };
    return { part, began, seen: [], hasLacked: false };
  }

  /** A new fetch, or a kept one with some other parts. */
  #request(): void {
    const prng = this.#prng;
    const requestId = ++this.#lastId as RequestId;
    const continues = prng.pick([requestId, ...this.#kept.keys()]);
    const before = this.#kept.get(continues) ?? [];
    this.#kept.delete(continues);
    const parts = Array.from({ length: prng.pick([1, 1, 3, 5]) }, (_, nth) => {
      const kept = before[nth];
      const drawn = (prng.chance(1, 8) ? null : kept) ?? this.#drawPart();
      // An equal part in the same place continues the kept one.
      return kept && JSON.stringify(kept.part) === JSON.stringify(drawn.part) ? kept : drawn;
    });
    for (const asked of parts) Object.assign(asked, { seen: [], hasLacked: this.#lacks });
    this.#observe(parts);
    const limits = { bytesMax: prng.pick([1, 300, 9000]), isKept: prng.chance(1, 2) };
    this.#open.set(requestId, { parts, ...limits, openCount: this.#open.size, isCancelled: false });
    const request = { requestId, continues, ...limits, parts: parts.map(({ part }) => part) };
    this.#fetches.request(this.#log.instant, { kind: "fetch-partitions", ...request });
    demand(this.#open.size <= FETCHES_MAX, "the number of fetches is limited");
  }

  #cancel(requestId: RequestId): void {
    const open = this.#open.get(requestId);
    if (open !== undefined) open.isCancelled = true;
    this.#kept.delete(requestId);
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
    for (const { parts, isCancelled } of this.#open.values()) {
      for (const { part, began } of parts) {
        const bounds = this.#boundsOf(part);
        demandAll(
          { wantsToWait: part.wait, isOpen: !isCancelled },
          "a fetch waits only if its client wants that",
          { part },
        );
        demand(bounds !== null && bounds.id === began?.id, "no fetch waits for a deleted topic");
        demand(this.#firstFor(part, bounds) === undefined, "no fetch waits in vain", {
          part,
          bounds,
        });
      }
    }
  }

  #answered(answer: LongAnswer): void {
    const open = this.#open.get(answer.requestId);
    demand(open !== undefined, "a fetch is answered once", { requestId: answer.requestId });
    this.#open.delete(answer.requestId);
    if (answer.kind !== "fetched-partitions") {
      const code = answer.kind === "fault" ? answer.fault.code : null;
      const isFull = code === "overloaded" && open.openCount >= FETCHES_MAX;
      const isRight = isFull || this.#hasEnded || (code === "cancelled" && open.isCancelled);
      demand(isRight, "a refusal has a true reason", { answer });
      return;
    }
    const read = answer.parts.flatMap(({ result }) =>
      isFault(result) || result.entries.length === 0 ? [] : [result.entries],
    );
    const bytes = read.flat().reduce((sum, { frame }) => sum + frame.length, 0);
    demand(read.length <= 1 || bytes <= open.bytesMax, "an answer keeps its limit", { bytes });
    const left: (Asked | null)[] = [...open.parts];
    for (const { nth, result } of answer.parts) {
      const asked = left[nth] ?? null;
      demand(asked !== null, "a part is answered once", { nth });
      left[nth] = null;
      if (isFault(result) || result.entries.length > 0) this.#check(asked, result);
      else
        demandAll(
          { haveOthersRead: read.length > 0, isNotKept: !open.isKept },
          "a part is empty only for lack of room",
        );
    }
    if (open.isKept && !open.isCancelled) this.#kept.set(answer.requestId, left);
  }

  #check(asked: Asked, result: FetchedPart<Entry>["result"]): void {
    const { part: fetch, began } = asked;
    if (isFault(result)) {
      demand(this.#isReason(result, asked), "a refusal has a true reason", {
        fetch,
        began,
        result,
      });
      return;
    }
    // The partition may have changed while the other parts were read.
    const bounds = asked.seen.find(
      ({ startOffset, endOffset }) =>
        startOffset === result.startOffset && endOffset === result.endOffset,
    );
    demand(began !== null && bounds !== undefined, "the bounds in an answer were true", { fetch });
    const records = this.#recordsOf(bounds.id);
    const [first] = result.entries;
    const facts = { fetch, began, bounds, ends: result.entries.map(endOf) };
    const at = records.indexOf(first as Entry);
    const isInRow = result.entries.every((entry, nth) => entry === records[at + nth]);
    demand(first !== undefined && isInRow, "an answer has committed records in a row", facts);
    const isWanted = endOf(first) > Math.max(fetch.from, began.startOffset);
    demandAll(
      { isWanted, isLateEnough: first.timestamp >= (fetch.notBefore ?? 0) },
      "it was asked for",
      facts,
    );
    // Only a reader by time, or of a compacted topic, may pass over trimmed records.
    const maySkip = fetch.notBefore !== undefined || fetch.topic.name === "compact";
    const due = this.#firstFor(fetch, maySkip ? bounds : { ...bounds, startOffset: 0 });
    demand(first.index <= (due ?? first).index, "a reader misses no record", facts);
  }

  #isReason(fault: Fault, { part: fetch, began, seen, hasLacked }: Asked): boolean {
    if (fault.code === "not-serving") return hasLacked;
    if (began === null) return fault.code === "unknown-topic";
    if (fault.code === "topic-deleted") return this.#boundsOf(fetch)?.id !== began.id;
    const bounds = seen.at(-1) ?? began;
    if (fault.code !== "offset-out-of-range" || fault.endOffset > bounds.endOffset) return false;
    const isTrimmed = fetch.notBefore === undefined && fetch.from < bounds.startOffset;
    if (isTrimmed && fetch.topic.name !== "compact") return true;
    return !fetch.wait && endOf(this.#firstFor(fetch, bounds), Infinity) > began.endOffset;
  }

  /** The first committed entry that a fetch asks for. A search finds only what the log has. */
  #firstFor({ from, notBefore }: FetchPart, { id, startOffset }: Bounds): Entry | undefined {
    return this.#recordsOf(id).find((entry) => {
      if (endOf(entry) <= Math.max(from, startOffset)) return false;
      return notBefore === undefined || (entry.timestamp >= notBefore && !this.#removed.has(entry));
    });
  }

  #boundsOf({ topic }: Pick<FetchPart, "topic">): Bounds | null {
    const found = this.#log.state.topics.committedPartition(topic);
    return isFault(found) ? null : found;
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
