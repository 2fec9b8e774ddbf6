// The one path of a batch of records from gRPC, REST or Kafka to the node. An interface checks the
// client's rights and brings its format. The batch then passes these steps, in this order:
//
//   1. decode   The format checks it against the limits that this member knows, and makes a draft.
//   2. refuse   Only a leader refuses, and first confirms with a quorum that its settings are current.
//   3. propose  The node gets the draft (core/node/requests/appends/appends.ts).
//   4. verify   If the node takes the draft for a retry, it is compared with the stored batch.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Draft } from "../../../core/entries/entry.ts";
import type { TopicPlace } from "../../../core/entries/topics.ts";
import type { Caller } from "../caller.ts";
import type { Appended, Respond } from "../in-flight.ts";
import { type AppendConditions, type NodeRequests, notLeaderOf } from "../node-requests.ts";
import type { GatheredRecords } from "./gathered-records.ts";
import type { MessageLimits } from "./message-limits.ts";
import { type RepeatCheck, verifyRepeat } from "./repeated-batches.ts";

/** How an interface turns its `Batch` into a draft. It may refuse with faults of its own protocol. */
export interface BatchFormat<Batch, Refusal extends { readonly code: string } = Fault> {
  decode(batch: Batch, place: TopicPlace): DecodedBatch | Refusal;
  /** Whether other settings of the topic or the cluster could lift this refusal. */
  dependsOnSettings(refusal: Refusal): boolean;
}

export interface DecodedBatch {
  readonly draft: Draft;
  readonly conditions: AppendConditions;
  /** Null if its producer cannot use a sequence number again for other records. */
  readonly repeats: RepeatCheck | null;
}

/** What the batches of one request share. A request may have a thousand. */
export class RequestContext {
  readonly caller: Caller | null;
  /** True if a follower passes the batches on to the leader. */
  readonly mayForward: boolean;
  /** One confirmation for each topic with a refused batch. */
  confirmations: Map<string, Promise<Fault | null>> | null = null;
  /** The last verification of a retry. They run one at a time, because each reads a batch. */
  verification: Promise<void> | null = null;

  /** With a `caller`, the append is cancelled when that client goes away. */
  constructor(caller: Caller | null, mayForward = false) {
    this.caller = caller;
    this.mayForward = mayForward;
  }
}

export class AppendPath {
  readonly #node: NodeRequests;
  readonly #limits: MessageLimits;
  readonly #gathered: GatheredRecords;

  constructor(node: NodeRequests, limits: MessageLimits, gathered: GatheredRecords) {
    this.#node = node;
    this.#limits = limits;
    this.#gathered = gathered;
  }

  /** Calls `respond` exactly once, perhaps before it returns. */
  append<Batch, Refusal extends { readonly code: string }>(
    context: RequestContext,
    format: BatchFormat<Batch, Refusal>,
    batch: Batch,
    place: TopicPlace,
    respond: (answer: Appended | Fault | Refusal) => void,
  ): void {
    // Single records that wait for the node's turn go first. Offsets then follow the order of arrival.
    this.#gathered.append();
    const decoded = format.decode(batch, place);
    if (isFault(decoded)) {
      this.#refuse(context, place, decoded, format.dependsOnSettings(decoded), respond);
      return;
    }
    const { draft, conditions, repeats } = decoded;
    const answered = repeats === null ? respond : this.#verifying(context, place, repeats, respond);
    this.#node.append(context.caller, this.#limits.marked(draft), conditions, answered);
  }

  /** A follower or a deposed leader may lack a change of the settings, and clients do not retry a refusal. */
  #refuse<Refusal>(
    context: RequestContext,
    place: TopicPlace,
    refusal: Refusal,
    dependsOnSettings: boolean,
    respond: (answer: Fault | Refusal) => void,
  ): void {
    const { caller, mayForward } = context;
    const status = this.#node.status();
    if (status !== null && status.role !== "leader" && !mayForward) respond(notLeaderOf(status));
    else if (!dependsOnSettings) respond(refusal);
    else {
      context.confirmations ??= new Map();
      const confirm = () => this.#node.confirmSettings(caller, place, mayForward);
      const confirmed = context.confirmations.getOrInsertComputed(place.name, confirm);
      void confirmed.then((fault) => respond(fault ?? refusal));
    }
  }

  #verifying(
    context: RequestContext,
    { name, partition, id }: TopicPlace,
    repeats: RepeatCheck,
    respond: Respond,
  ): Respond {
    return (answer) => {
      if (isFault(answer) || !answer.duplicate) return respond(answer);
      const place = {
        name,
        partition: answer.partition ?? partition ?? 0,
        ...(id !== undefined && { id }),
      };
      // The promise also defers the read, because the node is in the middle of its turn.
      context.verification = Promise.resolve(context.verification)
        .then(() => verifyRepeat(this.#node, place, repeats, answer))
        .then(respond);
    };
  }
}
