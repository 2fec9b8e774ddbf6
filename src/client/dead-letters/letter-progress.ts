// Which dead letters of a topic still wait. A compacted topic, NAME.replayed, has the next offset of
// each partition, and the letters beyond it that were retried singly. It also keeps the discarded letters
// until they are trimmed, so that all others before that offset are known to be replayed.

import type { TopicDescription } from "../../api/proto/rpc-messages.ts";
import { PROGRESS_SUFFIX } from "../../core/base/dead-letters.ts";
import { CairnError } from "../errors.ts";
import type { GroupClient } from "../groups/remote-group.ts";
import { headerTexts } from "../reads/reader.ts";

export interface LetterPlace {
  readonly partition: number;
  readonly offset: number;
}

/** What was done with a single letter. */
export type LetterOutcome = "replayed" | "discarded";

/** A record of the topic of progress. */
interface ProgressChange {
  readonly key: string;
  readonly value: string | null;
  readonly headers?: readonly { readonly name: string; readonly value: string }[];
}

const OUTCOME_HEADER = "cairn-outcome";
const TOMBSTONES_MAX = 1000;
/** A range of this many offsets may be a restore's gap, so up to as many letters are read to count them. */
const GAP_OFFSETS_MIN = 1000;

export class LetterProgress {
  readonly name: string;
  readonly letters: TopicDescription;
  /** The id of the topic of progress; 0 if there is none. */
  id = 0;
  /** How far that topic has been read. */
  end = 0;
  readonly #client: GroupClient;
  readonly #until: { readonly signal?: AbortSignal };
  /** The offset after the letters that a key stands for. */
  readonly #values = new Map<string, number>();
  readonly #outcomes = new Map<string, LetterOutcome>();
  /** Whether a record has a time of its own. The mirror adds one, and replays do not. */
  #isMirrored = false;

  constructor(
    client: GroupClient,
    letters: TopicDescription,
    until: { readonly signal?: AbortSignal },
  ) {
    this.name = letters.name + PROGRESS_SUFFIX;
    this.letters = letters;
    this.#client = client;
    this.#until = until;
  }

  async open(mayCreate: boolean): Promise<void> {
    const [{ topics }, { name }] = [this.#client, this];
    const settings = { cleanup: "compact" } as const;
    if (mayCreate)
      await topics.create(name, { settings, partitions: 1, ifMissing: true, ...this.#until });
    const topic = await topics.describe(name, this.#until).catch((error: CairnError) => {
      if (!mayCreate && error.code === "unknown-topic") return null;
      throw error;
    });
    if (topic === null) return;
    if (topic.settings.cleanup !== "compact") {
      const what = `the topic ${name} holds the progress of replays, so its cleanup must be compact`;
      throw new CairnError("malformed", what);
    }
    this.id = topic.id;
    await this.read();
    if (!this.#isMirrored && !this.#values.keys().some((key) => this.#isForeign(key))) return;
    const what = `${name} was copied from another cluster, so it cannot tell which letters were replayed`;
    const remedy = `delete it with \`cairn topics delete\`, and then trim or discard those letters in ${this.letters.name}`;
    throw new CairnError("change-refused", `${what}; ${remedy}`);
  }

  /** Another id is that of earlier letters only if their topic was created again after this one. */
  #isForeign(key: string): boolean {
    const [id, own] = [Number.parseInt(key, 10), this.letters.id];
    return id > own || (id < own && this.id > own);
  }

  /** The read waits for the open transaction of another replay. */
  async read(): Promise<void> {
    const topic = this.#client.topics.get(this.name);
    const place = { partition: 0, ...this.#until };
    const end = await topic.checkTail(place);
    for await (const record of topic.read({ ...place, from: this.end, ifTrimmed: "earliest" })) {
      const key = Buffer.from(record.key ?? []).toString();
      this.#set(key, record.text(), headerTexts(record)[OUTCOME_HEADER]);
      this.#isMirrored ||= record.createdMs !== undefined;
    }
    this.end = end;
  }

  apply(changes: readonly ProgressChange[]): void {
    for (const { key, value, headers } of changes) this.#set(key, value ?? "", headers?.[0]?.value);
  }

  #set(key: string, value: string, outcome: string | undefined): void {
    if (value === "") this.#values.delete(key);
    else this.#values.set(key, Number(value));
    if (outcome === "replayed" || outcome === "discarded") this.#outcomes.set(key, outcome);
    else if (value !== "") this.#outcomes.delete(key);
  }

  /** Keys begin with the id of the letters' topic, so one that is created again begins anew. */
  keyOf(partition: number, offset?: number): string {
    return `${this.letters.id}/${partition}${offset === undefined ? "" : `/${offset}`}`;
  }

  nextOf(partition: number): number {
    return this.#values.get(this.keyOf(partition)) ?? 0;
  }

  isWaiting({ partition, offset }: LetterPlace): boolean {
    return offset >= this.nextOf(partition) && !this.#values.has(this.keyOf(partition, offset));
  }

  /** Returns the outcome of a letter that no longer waits, if that is known. */
  findOutcome({ partition, offset }: LetterPlace): LetterOutcome | undefined {
    const own = this.#outcomes.get(this.keyOf(partition, offset));
    return own ?? (offset < this.nextOf(partition) ? this.#findUsualOutcome(partition) : undefined);
  }

  /** OLD DATA 0.8: its replays forget the discarded letters that they pass, and write no outcome. */
  #findUsualOutcome(partition: number): LetterOutcome | undefined {
    const key = this.keyOf(partition);
    return this.#values.has(key) ? this.#outcomes.get(key) : "replayed";
  }

  /**
   * The records that settle these letters of one partition, or all up to the last of them. They delete
   * the keys that are obsolete then.
   */
  changesFor(
    places: readonly LetterPlace[],
    isSingly: boolean,
    outcome: LetterOutcome,
  ): ProgressChange[] {
    const last = places.at(-1) as LetterPlace;
    const { partition } = last;
    const first = isSingly ? this.#firstOf(partition) : last.offset + 1;
    const start = this.letters.partitions[partition]?.startOffset ?? 0;
    const isKept = (offset: number) =>
      offset >= start && this.#outcomes.get(this.keyOf(partition, offset)) === "discarded";
    const obsolete = this.#singlesOf(partition).filter((each) => each < first && !isKept(each));
    const change = (key: string, offset: number, value: LetterOutcome | undefined) => {
      const headers = value && { headers: [{ name: OUTCOME_HEADER, value }] };
      return { key, value: `${offset + 1}`, ...headers };
    };
    const singles = isSingly || outcome === "discarded" ? places : [];
    return [
      ...singles.map(({ offset }) => change(this.keyOf(partition, offset), offset, outcome)),
      ...(isSingly
        ? []
        : [change(this.keyOf(partition), last.offset, this.#findUsualOutcome(partition))]),
      ...obsolete
        .slice(0, TOMBSTONES_MAX)
        .map((each) => ({ key: this.keyOf(partition, each), value: null })),
    ];
  }

  /** Counts the offsets from `from` to before `end` that were neither replayed nor discarded. */
  countWaiting(partition: number, from: number, end: number): number {
    const first = Math.max(from, this.nextOf(partition));
    const singles = this.#singlesOf(partition).filter((each) => each >= first && each < end);
    return Math.max(0, end - first - singles.length);
  }

  /** Counts a partition's waiting letters before `end`. A large count is estimated from offsets. */
  async countLetters(partition: number, end: number): Promise<number> {
    const from = this.#firstOf(partition);
    const offsets = this.countWaiting(partition, from, end);
    if (offsets < GAP_OFFSETS_MIN) return offsets;
    const options = {
      partition,
      from,
      ifTrimmed: "earliest",
      ifHeld: "end",
      ...this.#until,
    } as const;
    let letters = 0;
    try {
      for await (const record of this.#client.topics.get(this.letters.name).read(options)) {
        if (record.offset >= end) break;
        if (this.isWaiting(record) && ++letters === GAP_OFFSETS_MIN) return offsets;
      }
    } catch (error) {
      if ((error as CairnError).code === "permission-denied") return offsets;
      throw error;
    }
    return letters;
  }

  /** Returns the offset at which a group's lag would be the number of waiting letters. */
  async countingOffsetOf(partition: number): Promise<number> {
    const end = Math.max(
      this.#firstOf(partition),
      this.letters.partitions[partition]?.endOffset ?? 0,
    );
    return end - (await this.countLetters(partition, end));
  }

  #firstOf(partition: number): number {
    return Math.max(this.nextOf(partition), this.letters.partitions[partition]?.startOffset ?? 0);
  }

  #singlesOf(partition: number): number[] {
    const prefix = `${this.keyOf(partition)}/`;
    return [...this.#values].flatMap(([key, next]) => (key.startsWith(prefix) ? [next - 1] : []));
  }
}
