// The requests of a program that embeds the node. They need no rights, and a follower passes them on to
// the leader.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { controlDraft } from "../../../core/entries/control.ts";
import { draftOf, type NewRecord } from "../../../core/entries/record-batch.ts";
import type { TopicPlace, TopicSettings } from "../../../core/entries/topics.ts";
import type { Clock } from "../../../core/ports/clock.ts";
import {
  type AppendPath,
  type BatchFormat,
  type DecodedBatch,
  RequestContext,
} from "../appends/append-path.ts";
import type { BatchBounds, MessageLimits } from "../appends/message-limits.ts";
import type { NodeRequests } from "../node-requests.ts";
import { CATCH_UP } from "../readiness.ts";

export class OwnRequests implements BatchFormat<readonly NewRecord[]> {
  readonly #node: NodeRequests;
  readonly #path: AppendPath;
  readonly #limits: MessageLimits;
  readonly #clock: Pick<Clock, "wall">;

  constructor(
    node: NodeRequests,
    path: AppendPath,
    limits: MessageLimits,
    clock: Pick<Clock, "wall">,
  ) {
    this.#node = node;
    this.#path = path;
    this.#limits = limits;
    this.#clock = clock;
  }

  /** The caller keeps its batches within these. */
  boundsFor(topic: string): BatchBounds {
    return this.#limits.of(this.#node.settingsOf({ name: topic }));
  }

  /** Appends to the topic's first partition. Null once a majority has the records. */
  append(topic: string, records: readonly NewRecord[]): Promise<Fault | null> {
    return new Promise((resolve) => {
      const place = { name: topic, partition: 0 };
      this.#path.append<readonly NewRecord[], Fault>(
        new RequestContext(null, true),
        this,
        records,
        place,
        (answer) => resolve(isFault(answer) ? answer : null),
      );
    });
  }

  decode(records: readonly NewRecord[], topic: TopicPlace): DecodedBatch {
    const conditions = { topic, isKeyed: false, mayForward: true };
    return { draft: draftOf(records, this.#clock.wall()), conditions, repeats: null };
  }

  dependsOnSettings(): boolean {
    return false;
  }

  /** Creates a topic with one partition. */
  async createTopic(name: string, settings: TopicSettings): Promise<Fault | null> {
    const change = { kind: "create", name, partitions: 1, settings } as const;
    const draft = controlDraft({ kind: "topic", change }, this.#clock.wall());
    const request = { kind: "append", draft, expectedEndOffset: null, mayForward: true } as const;
    const answer = await this.#node.ask(null, request);
    return isFault(answer) ? answer : null;
  }

  /** Null once this node has everything that was committed at the call. */
  async catchUp(): Promise<Fault | null> {
    const answer = await this.#node.ask(null, { kind: "check-tail", within: CATCH_UP }, CATCH_UP);
    return isFault(answer) ? answer : null;
  }
}
