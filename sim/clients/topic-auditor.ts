// Reads every partition of every topic on one node after healing, from its start to its end. The
// answers are checked in sim/checks/answers; this class makes sure that they come.

import type { Offset } from "../../src/core/base/ids.ts";
import type { TopicInfo, TopicPlace } from "../../src/core/entries/topics.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import { type ClientTopics, endOf } from "./client-topics.ts";
import type { ClientContext } from "./sim-caller.ts";

const RETRY_MICROS = 20_000;
/** Enough for a whole partition, so that deleted keys can be checked. */
const READ_BYTES = 1_048_576;

interface Unread {
  readonly place: TopicPlace;
  readonly from: Offset;
  readonly endOffset: Offset;
}

export class TopicAuditor {
  readonly computer: SimComputer;
  readonly #context: ClientContext;
  readonly #topics: ClientTopics;
  /** Null until the node has listed its topics. */
  #unread: Unread[] | null = null;

  constructor(computer: SimComputer, context: ClientContext, topics: ClientTopics) {
    this.computer = computer;
    this.#context = context;
    this.#topics = topics;
  }

  get isDone(): boolean {
    return this.#unread?.length === 0;
  }

  begin(): void {
    this.#topics.list(this.computer, null, (answer) => {
      if (answer?.kind !== "topics") this.#later(() => this.begin());
      else {
        this.#unread = answer.topics.filter(({ id }) => id !== 0).flatMap(unreadIn);
        this.#next();
      }
    });
  }

  #next(): void {
    const one = this.#unread?.at(-1);
    if (one === undefined) return;
    const request = { topic: one.place, from: one.from, bytesMax: READ_BYTES, wait: false };
    this.#topics.fetch(this.computer, request, (answer) => {
      const from = nextOf(answer, one);
      this.#unread?.pop();
      if (from < one.endOffset) this.#unread?.push({ ...one, from });
      if (from > one.from) this.#next();
      else this.#later(() => this.#next());
    });
  }

  #later(act: () => void): void {
    this.#context.timeline.after(RETRY_MICROS, act);
  }
}

function unreadIn({ name, partitions }: TopicInfo): Unread[] {
  return partitions.flatMap(({ startOffset: from, endOffset }, partition) => {
    return from < endOffset ? [{ place: { name, partition }, from, endOffset }] : [];
  });
}

/** Where to continue. The records may be trimmed meanwhile. */
function nextOf(answer: ShortAnswer | null, { from, endOffset }: Unread): Offset {
  if (answer?.kind === "fetched") return answer.nextOffset ?? endOf(answer.entries, from);
  if (answer?.kind !== "fault") return from;
  const { fault } = answer;
  if (fault.code === "offset-out-of-range") return Math.max(from, fault.startOffset) as Offset;
  return fault.code === "unknown-topic" ? endOffset : from;
}
