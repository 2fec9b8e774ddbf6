// The leader drops the objects that no reader needs any more: those that are older than their topic's
// retention, and those whose records are all trimmed. Objects go oldest first. sweep.ts deletes them.

import { assert } from "../../base/assert.ts";
import { type Instant, NEVER } from "../../base/ids.ts";
import { LOG_START } from "../../entries/entry.ts";
import type { PartitionStart } from "../../entries/offload.ts";
import { newestOf } from "../../log/retention/retention.ts";
import type { ObjectRow, OffloadedTopic } from "../../state/offload-checkpoint.ts";
import type { TopicEntry } from "../../state/topic.ts";
import type { TopicState } from "../../state/topic-state.ts";
import type { Retention } from "../retention/retention.ts";
import { nextCheck } from "../retention/topic-retention.ts";
import type { Task } from "../task.ts";
import { Problem } from "./problem.ts";
import { attempt, type OffloadSteps } from "./steps.ts";
import type { StoreCheck } from "./store-check.ts";

/** How often ages are checked within the shortest retention. */
const CHECKS_IN_AGE = 8;
const FAILURES_MAX = 6;

export class ObjectExpiry {
  readonly #steps: OffloadSteps;
  readonly #check: StoreCheck;
  readonly #retention: Pick<Retention, "ageLimitOf" | "findWaitingTopics">;
  /** For the oldest object of a topic: it had untrimmed records when the starts had this sum. */
  readonly #checked = new WeakMap<ObjectRow, number>();
  /** For the oldest object of a topic: how often its expiry has failed although the store answered. */
  readonly #failures = new WeakMap<ObjectRow, number>();

  constructor(
    steps: OffloadSteps,
    check: StoreCheck,
    retention: Pick<Retention, "ageLimitOf" | "findWaitingTopics">,
  ) {
    this.#steps = steps;
    this.#check = check;
    this.#retention = retention;
  }

  get #topics(): TopicState {
    return this.#steps.context.replica.state.topics;
  }

  *round(): Task<Instant> {
    const listed = this.#topics.offload.topics;
    let shortestMs = Number.POSITIVE_INFINITY;
    let problem: Problem | null = null;
    for (const { id } of listed) {
      const topic = this.#topics.withId(id);
      if (topic === null) continue;
      const { retentionMs } = this.#topics.settingsOf(topic);
      shortestMs = Math.min(shortestMs, retentionMs ?? shortestMs);
      problem = (yield* attempt(this.#dropExpired(id))) ?? problem;
      problem = (yield* attempt(this.#dropTrimmed(topic))) ?? problem;
    }
    if (problem !== null) throw problem;
    const now = this.#steps.context.now();
    return Number.isFinite(shortestMs) ? nextCheck(now, shortestMs / CHECKS_IN_AGE) : NEVER;
  }

  *#dropExpired(topicId: number): Task<void> {
    const count = this.#countExpired(topicId);
    const listed = this.#topics.offload.topic(topicId);
    if (count === 0 || listed === null) return;
    const starts = yield* this.#startsAfter(listed, count);
    const isUnknown = starts instanceof Problem;
    if (isUnknown) {
      // An archived object fails like a store that falters, but it does so every time.
      yield* this.#check.proveStore();
      const oldest = listed.objects[0] as ObjectRow;
      const failures = (this.#failures.get(oldest) ?? 0) + 1;
      this.#failures.set(oldest, failures);
      if (failures < FAILURES_MAX) throw starts;
    }
    // Without the starts, the last expired object stays. Readers of expired offsets get an error
    // that names it, and a later round moves the starts.
    const last = listed.objects[count - (isUnknown ? 2 : 1)];
    // The retention may have been raised meanwhile.
    if (last !== undefined && this.#countExpired(topicId) >= count)
      yield* this.#drop(topicId, last, isUnknown ? [] : starts);
    if (isUnknown) throw starts;
  }

  /** Objects are judged like the segments before the local log, with its guards against wrong clocks. */
  #countExpired(topicId: number): number {
    const { replica, clocks, now } = this.#steps.context;
    const topics = this.#topics;
    const topic = topics.withId(topicId);
    if (topic === null || topics.isChanging(topic)) return 0;
    if (this.#retention.findWaitingTopics()(topic.name)) return 0;
    const { retentionMs } = topics.settingsOf(topic);
    const limitMs = retentionMs === null ? null : this.#retention.ageLimitOf(now(), retentionMs);
    if (limitMs === null) return 0;
    const time = clocks.time(now());
    const objects = topics.offload.topic(topicId)?.objects ?? [];
    const extents = objects.map(({ newestAt: timestamp, bytes }) => {
      return { before: LOG_START, last: { ...LOG_START, timestamp }, bytes };
    });
    // `newestOf` replaces a future time by that of the next extent, so leave out earlier segments.
    const from = objects.at(-1)?.index ?? 0;
    const segments = replica.log.extents.filter((each) => each.last.index >= from);
    const newest = newestOf([...extents, ...segments], time);
    return newest.slice(0, objects.length).findLastIndex((at) => time - at > limitMs) + 1;
  }

  /** Where the partitions begin without the first `count` objects. */
  *#startsAfter({ id, objects }: OffloadedTopic, count: number): Task<PartitionStart[] | Problem> {
    if (count < objects.length) return yield* this.#endsOf(objects, count - 1);
    const topics = this.#topics;
    const partitions = topics.withId(id)?.partitions ?? [];
    const all = partitions.flatMap((each) => topics.offload.partition(each) ?? []);
    return all.map(({ id, endOffset }) => ({ id, startOffset: endOffset }));
  }

  *#dropTrimmed({ createdIndex: topicId, partitions }: TopicEntry): Task<void> {
    const { offload } = this.#topics;
    const sum = partitions.reduce((all, id) => all + offload.startOf(id), 0);
    const listed = offload.topic(topicId);
    if (listed === null || (this.#checked.get(listed.objects[0] as ObjectRow) ?? 0) === sum) return;
    // The first `count` objects are trimmed, and those from `high` on are not. Mostly none is.
    let [count, high] = [0, listed.objects.length];
    if (!partitions.some((id) => offload.startOf(id) < (offload.partition(id)?.endOffset ?? 0)))
      count = high;
    // The search goes on behind an unreadable object: if a later one is trimmed, so is that one.
    let bad: Problem | null = null;
    for (let [nth, low] = [0, count]; low < high; nth = (low + high) >>> 1) {
      const ends = yield* this.#endsOf(listed.objects, nth);
      if (ends instanceof Problem) [low, bad] = [nth + 1, ends];
      else if (ends.some(({ id, startOffset }) => offload.startOf(id) < startOffset)) high = nth;
      else [low, count, bad] = [nth + 1, nth + 1, null];
    }
    if (count > 0) yield* this.#drop(topicId, listed.objects[count - 1] as ObjectRow, []);
    if (bad !== null) throw bad;
    const oldest = listed.objects[count];
    if (oldest !== undefined) this.#checked.set(oldest, sum);
  }

  /** Where the partitions end in an object and all earlier ones. The next object knows that, too. */
  *#endsOf(objects: readonly ObjectRow[], nth: number): Task<PartitionStart[] | Problem> {
    const steps = this.#steps;
    const ends: PartitionStart[] = [];
    function* read(object: ObjectRow, side: "before" | "after"): Task<void> {
      const { directory } = yield* steps.readDirectory(object);
      for (const row of directory.partitions.values())
        ends.push({ id: row.id, startOffset: row[side].endOffset });
    }
    const problem = yield* attempt(read(objects[nth] as ObjectRow, "after"));
    if (problem === null) return ends;
    const next = objects[nth + 1];
    const second = next === undefined ? problem : yield* attempt(read(next, "before"));
    return second === null ? ends : problem;
  }

  *#drop(topicId: number, last: ObjectRow, starts: readonly PartitionStart[]): Task<void> {
    for (const { id, startOffset } of starts) {
      const end = this.#topics.offload.partition(id)?.endOffset ?? startOffset;
      assert(startOffset <= end, "expiry discards only offloaded records", id, startOffset);
    }
    const { clocks, now } = this.#steps.context;
    // The grace begins at the time of this entry, so it needs the present time.
    const time = clocks.stamp(now());
    yield* this.#steps.commit({ kind: "dropped", topicId, lastIndex: last.index, starts }, time);
  }
}
