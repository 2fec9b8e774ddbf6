// Adds new records to the index of record times in the background, and keeps the index in a file.
// Followers do so too, so that the first search on a new leader is as quick as any other.

import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { type SearchContext, TimeSearch } from "../../api/kafka/broker/records/time-search.ts";
import { Caller } from "../../api/service/caller.ts";
import { isFault } from "../../core/base/faults.ts";
import { isUnfinished, type PartitionInfo, type TopicPlace } from "../../core/entries/topics.ts";
import { replaceFiles } from "../disk/durable-files.ts";

const OPENING_POLL_MS = 200;
const ROUND_EVERY_MS = 30_000;
const SAVE_EVERY_MS = 300_000;
/** Each read is followed by a pause this many times as long. On a busy node both take longer. */
const PAUSE_FACTOR = 10;
/** Fewer new records are left to the search, which spares a read for each quiet partition. */
const RECORDS_MIN = 64;

export class TimeIndexer {
  readonly #context: SearchContext;
  readonly #file: string;
  readonly #closing = new AbortController();
  readonly #running: Promise<void>;
  #identity: string | undefined;
  #savedProgress = 0;
  #savedMs = -Infinity;

  constructor(
    context: Omit<SearchContext, "caller">,
    file: string,
    failed: (error: unknown) => void,
    everyMs = ROUND_EVERY_MS,
  ) {
    this.#context = { ...context, caller: new Caller(null) };
    this.#file = file;
    this.#running = this.#run(everyMs).catch((error: unknown) => {
      if (!this.#closing.signal.aborted) failed(error);
    });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#context.caller.leave();
    await this.#running;
    await this.#save();
  }

  async #run(everyMs: number): Promise<void> {
    const { service, times } = this.#context;
    while (this.#identity === undefined) {
      await this.#pause(OPENING_POLL_MS);
      this.#identity = service.status()?.founding?.id;
    }
    times.load(await readFile(this.#file).catch(() => new Uint8Array()), this.#identity);
    for (let indexed = 0; ;) {
      await this.#pause(everyMs);
      const commitIndex = service.status()?.commitIndex ?? indexed;
      if (commitIndex !== indexed) await this.#indexAll();
      indexed = commitIndex;
      await this.#saveIfDue();
    }
  }

  async #indexAll(): Promise<void> {
    const { service, caller, times } = this.#context;
    const topics = await service.topics.read(caller, null);
    if (isFault(topics)) return;
    const known: PartitionInfo[] = [];
    const due: [TopicPlace, PartitionInfo][] = [];
    await service.slices.each(topics, (topic) => {
      for (const [partition, info] of topic.partitions.entries()) {
        if (times.has(info.id)) known.push(info);
        if (!isUnfinished(topic) && info.endOffset - times.nextOffsetOf(info) >= RECORDS_MIN)
          due.push([{ name: topic.name, partition }, info]);
      }
    });
    times.keepOnly(known);
    for (const [place, info] of due) await this.#index(new TimeSearch(this.#context, place, info));
  }

  async #index(search: TimeSearch): Promise<void> {
    for (let hasMore = true; hasMore;) {
      const begunMs = performance.now();
      hasMore = await search.indexMore();
      await this.#pause(PAUSE_FACTOR * (performance.now() - begunMs));
      await this.#saveIfDue();
    }
  }

  #pause(ms: number): Promise<void> {
    return sleep(ms, undefined, { signal: this.#closing.signal, ref: false });
  }

  async #saveIfDue(): Promise<void> {
    if (performance.now() - this.#savedMs > SAVE_EVERY_MS) await this.#save();
  }

  /** Without a retry: a file that is old or missing only costs reads. */
  async #save(): Promise<void> {
    const { times } = this.#context;
    if (this.#identity === undefined || times.progress === this.#savedProgress) return;
    this.#savedMs = performance.now();
    this.#savedProgress = times.progress;
    await replaceFiles({
      file: this.#file,
      content: times.encode(this.#identity),
      mode: 0o640,
    }).catch(() => undefined);
  }
}
