// The committed state after one entry, in the terms of Kafka's protocol.

import { brokerIdsOf, numberOfTopicId } from "../../../src/api/kafka/broker/cluster.ts";
import type { LogIndex, Term } from "../../../src/core/base/ids.ts";
import { DEFAULT_TOPIC, RESTORE_MARK } from "../../../src/core/entries/topics.ts";
import type { GroundTruth } from "../ground-truth.ts";
import type { GroupVersion } from "../state/group-model.ts";
import { boundsAt, type PartitionModel, stableOffsetAt } from "../state/topic-model.ts";
import type { HolderVersion } from "../state/transaction-model.ts";

export interface TopicView {
  readonly name: string;
  readonly id: number;
  readonly partitions: readonly PartitionModel[];
  readonly given?: Readonly<Record<`kafka.${string}`, unknown>>;
}

export interface ViewBounds {
  readonly start: number;
  readonly stable: number;
  readonly end: number;
}

/** Kafka's clients must not see a topic whose restore is unfinished. */
function isShown({ given }: TopicView): boolean {
  return typeof given?.[RESTORE_MARK] !== "string";
}

export class CommittedView {
  readonly index: number;
  readonly #truth: GroundTruth;
  /** The last term in which each node has led, by now. */
  readonly #led: ReadonlyMap<string, number>;
  /** The oldest state that the response may show. */
  readonly #first: number;

  constructor(truth: GroundTruth, led: ReadonlyMap<string, number>, index: number, first: number) {
    this.#first = first;
    this.#truth = truth;
    this.#led = led;
    this.index = index;
  }

  get before(): CommittedView {
    return new CommittedView(this.#truth, this.#led, this.index - 1, this.#first);
  }

  /** Whether something is true in this state, or in an earlier one since the request. */
  hasBeen(isTrue: (at: CommittedView) => boolean): boolean {
    return isTrue(this) || (this.index > this.#first && this.before.hasBeen(isTrue));
  }

  get term(): number {
    return this.#truth.committed.at(this.index as LogIndex)?.term ?? 0;
  }

  /** Whether the broker leads in this term or a later one; in `epoch`, if the response has one. */
  isLeader(brokerId: number, epoch = -1): boolean {
    const name = [...this.#led.keys()].find((each) => brokerIdsOf([each]).get(each) === brokerId);
    if (name === undefined) return false;
    if (epoch < 0) return (this.#led.get(name) ?? 0) >= this.term;
    return epoch >= this.term && this.#truth.safety.leaderOf(epoch as Term) === name;
  }

  get topics(): TopicView[] {
    const named = this.#truth.topics.topicsAt(this.index).filter(isShown);
    return [this.topic(DEFAULT_TOPIC) as TopicView, ...named];
  }

  topic(name: string | null | undefined): TopicView | null {
    const { topics } = this.#truth;
    if (name === DEFAULT_TOPIC) return { name, id: 0, partitions: [topics.default] };
    const topic = topics.topicAt(name ?? "", this.index);
    return topic !== null && isShown(topic) ? topic : null;
  }

  topicWithId(topicId: string): TopicView | null {
    return this.topics.find(({ id }) => id === numberOfTopicId(topicId)) ?? null;
  }

  partition(topic: string | undefined, ordinal = 0): PartitionModel | null {
    return this.topic(topic)?.partitions[ordinal] ?? null;
  }

  /** Whether this entry deletes the topic. */
  deletes(topic: string): boolean {
    return this.topic(topic) === null && this.before.topic(topic) !== null;
  }

  /** The bounds of a partition that does not exist are NaN, so no comparison with them is true. */
  bounds(topic: string | undefined, ordinal: number): ViewBounds {
    const partition = this.partition(topic, ordinal);
    if (partition === null) return { start: Number.NaN, stable: Number.NaN, end: Number.NaN };
    const { startOffset: start, endOffset: end } = boundsAt(partition, this.index);
    return { start, stable: stableOffsetAt(partition, this.index), end };
  }

  /** The first offset that a search by time must not pass. Compaction may have removed any. */
  firstAt(topic: string, ordinal: number, time: number): number {
    const [{ topics, contents, committed }, partition] = [
      this.#truth,
      this.partition(topic, ordinal),
    ];
    if (partition === null || topics.compactionOf(partition, committed.lastIndex) !== null)
      return Infinity;
    return contents.firstAt(partition, time);
  }

  /** The offset after the last record of this leader epoch or an earlier one. */
  endOfEpoch(topic: string, ordinal: number, epoch: number): number {
    const last = this.partition(topic, ordinal)?.batches.findLast(
      ({ index }) => index <= this.index && (this.#truth.committed.at(index)?.term ?? 0) <= epoch,
    );
    return last?.end ?? 0;
  }

  get groups(): GroupVersion[] {
    return this.#truth.groups.allAt(this.index);
  }

  group(name: string | undefined): GroupVersion | null {
    return this.#truth.groups.at(name ?? "", this.index);
  }

  /** The group's committed offset, or -1. */
  offset(group: string, topic: string, ordinal: number): number {
    const partition = this.partition(topic, ordinal);
    return (partition && this.group(group)?.offsets.get(partition.id)) ?? -1;
  }

  /** The producers of all transactional ids. */
  get holders(): HolderVersion[] {
    return this.#truth.groups.transactions.holdersAt(this.index);
  }

  holder(id: string | null | undefined): HolderVersion | null {
    return this.holders.find((each) => each.id === id) ?? null;
  }

  /** Whether an open transaction has an offset of the group for this partition. */
  isPending(group: string, topic: string, ordinal: number): boolean {
    const id = this.partition(topic, ordinal)?.id;
    return this.holders
      .flatMap(({ pending }) => pending)
      .some((each) => each.group === group && each.offsets.some((one) => one.partition === id));
  }
}
