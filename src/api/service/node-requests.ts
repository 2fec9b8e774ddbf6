// Requests to the node, for all parts of the service. Each has a deadline, and is cancelled if its
// client goes away. Except for reads, which are checked again when the records are there, access is
// checked before a request comes here.

import { type Fault, isFault } from "../../core/base/faults.ts";
import { after, type Instant, type Micros, millis, type RequestId } from "../../core/base/ids.ts";
import type { SettingChanges } from "../../core/entries/cluster-settings.ts";
import { controlDraft } from "../../core/entries/control.ts";
import type { Control, Draft, Entry } from "../../core/entries/entry.ts";
import type { TopicPlace, TopicSettings } from "../../core/entries/topics.ts";
import {
  type ProducerChange,
  type ProducerEpoch,
  type TransactionCondition,
  validateChange,
} from "../../core/entries/transactions.ts";
import type { OffloadStatus } from "../../core/node/offload/status.ts";
import type { NodeHost } from "../../core/node/ports.ts";
import type {
  Answer,
  ClientRequest,
  FetchedPart,
  FetchPart,
  NodeStatus,
  PartitionEntries,
} from "../../core/ports/client-requests.ts";
import { DEFAULT_PLACE } from "../../core/ports/client-requests.ts";
import type { Clock } from "../../core/ports/clock.ts";
import type { AccessViews } from "../../core/state/access.ts";
import type { LimitUsage } from "../../core/state/limits.ts";
import type { ProducerState } from "../../core/state/producers.ts";
import type { FoundPartition } from "../../core/state/topic-state.ts";
import type { Consistency } from "../proto/generated/messages.ts";
import { type Access, needFor } from "./access.ts";
import type { Caller, CallSpan } from "./caller.ts";
import {
  type AnswerTo,
  type Appended,
  InFlight,
  type InFlightBounds,
  type RequestKind,
  type Respond,
} from "./in-flight.ts";
import { type ChargedFetch, ChargedReads } from "./memory/charged-reads.ts";
import { ResponseMemory } from "./memory/responses.ts";
import type { Sliced, Slices } from "./slices.ts";

export type Done = { readonly kind: "done" };
export const DONE: Done = { kind: "done" };
export type TailAnswer = Extract<Answer, { kind: "tail" }>;

type Unnumbered<Request> = Request extends ClientRequest ? Omit<Request, "requestId"> : never;
export type NodeRequest = Unnumbered<ClientRequest>;

type AppendToNode = Extract<ClientRequest, { kind: "append" }>;
/** The conditions of an append. */
export type AppendConditions = Partial<Omit<AppendToNode, "kind" | "requestId" | "draft">>;

/** What to read. Without `topic`: the default one. */
export type Fetch = Omit<FetchPart, "topic"> & { readonly topic?: TopicPlace };
export type Fetched = { readonly kind: "fetched" } & PartitionEntries;

export const NO_TIMEOUT: Micros = Number.POSITIVE_INFINITY as Micros;
/** Even if the client's deadline is later. */
const TAIL_TIMEOUT_MAX: Micros = millis(600_000);
export const NO_LEADER: Fault = { code: "not-leader", leader: null, address: null };
/** How long a read past this member's end waits for it to catch up. */
const CATCH_UP_MAX: Micros = millis(1000);
/** The node has not opened its log yet. */
export const OPENING: Fault = { code: "not-serving", state: "opening" };
const STOPPING: Fault = { code: "not-serving", state: "stopping" };
const SETTINGS_CHANGED: Fault = {
  code: "overloaded",
  what: "the settings have just changed",
  retryAfterMs: 10,
};
/** The faults that say that something does not exist. */
const ABSENT: ReadonlySet<Fault["code"]> = new Set([
  "unknown-topic",
  "unknown-partition",
  "topic-deleted",
  "cursor-not-found",
  "group-not-found",
]);

export class NodeRequests {
  readonly inFlight: InFlight;
  readonly memory: ResponseMemory;
  readonly reads: ChargedReads;
  readonly slices: Slices;
  readonly #clock: Pick<Clock, "now" | "wall">;
  readonly #access: Access;
  /** The timeout of requests without one of their own. */
  readonly timeout: Micros;
  #host: NodeHost | null = null;

  constructor(
    bounds: InFlightBounds & { readonly responseBytesMax: number },
    clock: Pick<Clock, "now" | "wall">,
    access: Access,
    timeout: Micros,
    slices: Slices,
  ) {
    this.slices = slices;
    this.inFlight = new InFlight(bounds);
    this.memory = new ResponseMemory(bounds.responseBytesMax, clock);
    this.reads = new ChargedReads(this.inFlight, this.memory, ({ topic, from, notBefore }) => {
      const found = this.partition(topic);
      if (isFault(found) || notBefore !== undefined) return 0;
      return from < (found.offloaded?.localStart ?? 0) ? 0 : found.stableOffset - from;
    });
    this.#clock = clock;
    this.#access = access;
    this.timeout = timeout;
  }

  attach(host: NodeHost): void {
    this.#host = host;
    this.inFlight.attach(host);
  }

  /** Makes the node release what it holds for a request, also after its answer. */
  release(requestId: RequestId): void {
    this.inFlight.release(requestId);
  }

  /** Null until there is a node. */
  status(): NodeStatus | null {
    return this.#host?.status() ?? null;
  }

  /** Much cheaper than `status`. Null unless the node takes part in Raft. */
  raft(): Pick<NodeStatus, "role" | "term"> | null {
    return this.#host?.raft() ?? null;
  }

  /** The committed settings of the cluster. Null until there is a node. */
  settings(): SettingChanges | null {
    return this.#host?.settings?.() ?? null;
  }

  offload(): OffloadStatus | null {
    return this.#host?.offload() ?? null;
  }

  access(): AccessViews | null {
    return this.#host?.access?.() ?? null;
  }

  limits(): readonly LimitUsage[] {
    return this.#host?.limits() ?? [];
  }

  /** The caller is null for a request of a stream, which ends by itself. */
  ask<Request extends NodeRequest>(
    caller: Caller | null,
    request: Request,
    timeout = this.timeout,
  ): Promise<AnswerTo<Request["kind"]> | Fault> {
    return new Promise((resolve) => {
      const requestId = this.inFlight.nextId();
      const numbered = { requestId, ...(request as NodeRequest) };
      this.#send(
        caller,
        numbered,
        after(this.#clock.now(), timeout),
        resolve as Respond<RequestKind>,
      );
    });
  }

  /** Appends an entry, and passes the answer to `respond`. */
  append(
    caller: Caller | null,
    draft: Draft,
    conditions: AppendConditions,
    respond: Respond,
  ): void {
    const requestId = this.inFlight.nextId();
    const request = Object.assign(plainAppend(requestId, draft), conditions);
    this.#send(caller, request, after(this.#clock.now(), this.timeout), respond);
  }

  /** Appends an entry with one record for each of several requests. */
  appendForMany(draft: Draft, respond: Respond): void {
    const requestId = this.inFlight.nextId();
    const request = plainAppend(requestId, draft);
    this.inFlight.ask(request, after(this.#clock.now(), this.timeout), respond, draft.count);
  }

  /**
   * The results of many appends, in their order, without a promise for each. `append` refuses with
   * a fault, or returns null and has `respond` called.
   */
  gather<Request>(
    requests: Iterable<Request>,
    append: (request: Request, respond: Respond) => Fault | null,
  ): Promise<(Appended | Fault)[]> {
    return new Promise((resolve) => {
      const results: (Appended | Fault)[] = [];
      let count = 0;
      // The loop counts as one, because an answer may come before it ends.
      let open = 1;
      for (const request of requests) {
        const nth = count++;
        const respond: Respond = (answer) => {
          results[nth] = answer;
          if (--open === 0) resolve(results);
        };
        open++;
        const fault = append(request, respond);
        if (fault !== null) respond(fault);
      }
      if (--open === 0) resolve(results);
    });
  }

  /** Appends a control entry. */
  async change(
    caller: Caller,
    control: Control,
    conditions: AppendConditions = {},
  ): Promise<Done | Fault> {
    const answer = await this.appendControl(caller, control, conditions);
    return isFault(answer) ? answer : DONE;
  }

  /** Appends a control entry, and returns the node's full answer, which has the entry's index. */
  appendControl(
    caller: Caller,
    control: Control,
    conditions: AppendConditions = {},
  ): Promise<Appended | Fault> {
    const draft = controlDraft(control, this.#clock.wall());
    return this.ask(caller, { kind: "append", draft, expectedEndOffset: null, ...conditions });
  }

  /** Changes a transaction. Returns the epoch that its producer uses from now on. */
  async transact(
    caller: Caller,
    change: ProducerChange,
    isImplicit = true,
    only?: Pick<TransactionCondition, "begunAt">,
  ): Promise<ProducerEpoch | Fault> {
    const what = validateChange(change);
    if (what !== null) return { code: "malformed", what };
    const draft = controlDraft({ kind: "transaction", change }, this.#clock.wall());
    const transaction = { id: change.id, isImplicit, ...only };
    const answer = await this.ask(caller, {
      kind: "append",
      draft,
      expectedEndOffset: null,
      transaction,
    });
    return isFault(answer) ? answer : (answer.producer ?? STOPPING);
  }

  /** The end of a partition. Waits for the leader until the client's deadline, if it has one. */
  tail(caller: Caller, topic = DEFAULT_PLACE): Promise<TailAnswer | Fault> {
    const within = Math.min(caller.timeout ?? this.timeout, TAIL_TIMEOUT_MAX) as Micros;
    return this.ask(caller, { kind: "check-tail", within, topic }, within);
  }

  /**
   * The same as `fetch`, but it passes over markers and aborted records. The answer has no entries
   * only at `end`, or if a request that does not wait can get no further.
   */
  async fetchRecords(
    caller: Caller,
    request: Fetch,
    end: number | null = null,
    timeout?: Micros,
  ): Promise<Fetched | Fault> {
    let left = timeout ?? (request.wait ? NO_TIMEOUT : this.timeout);
    const until = after(this.#clock.now(), left);
    for (let next = request; ;) {
      const answer = await this.fetch(caller, next, left);
      if (isFault(answer) || answer.entries.length > 0 || answer.isHeld) return answer;
      const { endOffset, nextOffset: from = endOffset } = answer;
      if (from >= (end ?? Infinity) || (!request.wait && from >= endOffset)) return answer;
      const { notBefore: _, ...byOffset } = request;
      next = { ...byOffset, from };
      left = Math.max(0, until - this.#clock.now()) as Micros;
    }
  }

  /** Without `timeout`, a fetch that waits at the end of the log has none. */
  async fetch(caller: Caller, request: Fetch, timeout?: Micros): Promise<Fetched | Fault> {
    const part = { ...request, topic: request.topic ?? DEFAULT_PLACE };
    const read = (): Promise<PartitionEntries | Fault> => {
      // The client has got all that it wanted of the previous answer.
      caller.responses?.complete();
      return this.read(caller, part, timeout ?? (request.wait ? NO_TIMEOUT : this.timeout));
    };
    let result = await read();
    if (isAbsent(result)) result = (await this.freshen(caller, "linearizable")) ?? (await read());
    // The record may exist, and this member may not have it yet.
    if (isFault(result) && isPastEnd(result))
      result = (await this.#catchUpBriefly(caller)) ?? (await read());
    if (isFault(result)) return result;
    // The policy may have changed since the request was made.
    const fault = this.#access.refusal(caller, needFor(request.topic, "read"));
    return fault === null ? { kind: "fetched", ...result } : fault;
  }

  async #catchUpBriefly(caller: Caller): Promise<Fault | null> {
    const within = Math.min((caller.timeout ?? this.timeout) / 2, CATCH_UP_MAX) as Micros;
    const tail = await this.ask(caller, { kind: "check-tail", within }, within);
    // Local reads need no leader. Without one, this member's end is all that is known.
    if (!isFault(tail) || this.status()?.leader === null) return null;
    return { code: "not-serving", state: "mending" };
  }

  /** Reads one partition as far as this member has it, without a check of access. */
  read(
    caller: Caller,
    part: Omit<FetchPart, "joins">,
    timeout = this.timeout,
  ): Promise<PartitionEntries | Fault> {
    return new Promise((resolve) => {
      const requestId = this.inFlight.nextId();
      const { bytesMax } = part;
      const request = { kind: "fetch-partitions", requestId, parts: [part], bytesMax } as const;
      this.#send(caller, request, after(this.#clock.now(), timeout), (answer) => {
        if (isFault(answer)) resolve(answer);
        else resolve((answer.parts[0] as FetchedPart<Entry>).result);
      });
    });
  }

  /** Looks up a partition. It waits only if this member does not know it, and must catch up first. */
  bounds(caller: Caller, place: TopicPlace): Sliced<FoundPartition | Fault> {
    const found = this.partition(place);
    if (!isAbsent(found)) return found;
    return this.freshen(caller, "linearizable").then((fault) => fault ?? this.partition(place));
  }

  /** A partition as far as this member knows it. */
  partition(place: TopicPlace): FoundPartition | Fault {
    return this.#host?.partition(place) ?? OPENING;
  }

  /** Returns a topic's settings. A topic that is still being restored is found only with its id. */
  settingsOf({ name, id }: Pick<TopicPlace, "name" | "id">): TopicSettings | undefined {
    let found = this.partition({ name, partition: 0 });
    if (isFault(found) && id !== undefined) found = this.partition({ name, partition: 0, id });
    return isFault(found) ? undefined : found.settings;
  }

  /** The last batches of a producer in a partition, committed or not. */
  producer(id: number, place: TopicPlace): ProducerState | undefined {
    return this.#host?.producer?.(id, place);
  }

  /** The highest limit on a message that a topic has of its own; 0 if none has one. */
  largestLimit(): number {
    return this.#host?.largestLimit?.() ?? 0;
  }

  /**
   * A member that is behind, or has just started, may not know yet what exists. So if `read` finds
   * nothing, this member catches up and reads again.
   */
  async confirmed<Result>(caller: Caller, read: () => Promise<Result>): Promise<Result | Fault> {
    const first = await read();
    if (!isAbsent(first)) return first;
    const fault = await this.freshen(caller, "linearizable");
    return fault === null ? read() : fault;
  }

  /**
   * Checks with a quorum that the local settings of a topic and the cluster are current; null if they
   * are. A new or deposed leader may lack a change, so call this before refusing records because of
   * them. With `mayFollow`, a follower asks the leader.
   */
  async confirmSettings(
    caller: Caller | null,
    topic: Pick<TopicPlace, "name" | "id">,
    mayFollow = false,
  ): Promise<Fault | null> {
    const read = () => JSON.stringify([this.settingsOf(topic), this.status()?.settings]);
    const before = read();
    const within = mayFollow && { within: this.timeout };
    const answer = await this.ask(caller, { kind: "check-tail", ...within });
    if (isFault(answer)) return answer;
    return read() === before ? null : SETTINGS_CHANGED;
  }

  /** Null once this member has everything that `consistency` demands; else why it cannot. */
  async freshen(caller: Caller, consistency: Consistency): Promise<Fault | null> {
    if (consistency === "linearizable") {
      const tail = await this.tail(caller);
      if (isFault(tail)) return tail.code === "deadline-exceeded" ? NO_LEADER : tail;
    }
    if (this.raft()?.role === "leader") return null;
    const status = this.status();
    if (status === null || status.state === "opening") return OPENING;
    if (consistency === "leader" && status.leader !== status.name) return notLeaderOf(status);
    return null;
  }

  #send<Request extends ClientRequest>(
    caller: Caller | null,
    request: Request,
    deadline: Instant,
    respond: Respond<Request["kind"]>,
  ): void {
    if (caller === null) {
      this.inFlight.ask(request, deadline, respond);
      return;
    }
    if (caller.isGone) {
      respond({ code: "cancelled" });
      return;
    }
    caller.whenDisconnected(() => this.reads.cancel(request.requestId, { code: "cancelled" }));
    const answered: Respond<RequestKind> = (answer) => {
      caller.whenDisconnected(null);
      traceAppend(caller.origin.span, answer, this.#clock);
      (respond as Respond<RequestKind>)(answer);
    };
    if (request.kind === "fetch-partitions" && caller.responses !== null)
      this.reads.ask(
        request as ChargedFetch,
        deadline,
        caller.responses,
        answered as Respond<"fetch-partitions">,
      );
    else this.inFlight.ask<ClientRequest>(request, deadline, answered);
  }
}

function isAbsent(result: unknown): boolean {
  return isFault(result) && ABSENT.has(result.code as Fault["code"]);
}

/** Whether a read has failed because there is no record at its offset or after it. */
export function isPastEnd(fault: Fault): fault is Extract<Fault, { code: "offset-out-of-range" }> {
  return fault.code === "offset-out-of-range" && fault.offset >= fault.startOffset;
}

/** Records in the trace when the append was on the leader's disk, and when a majority had it. */
export function traceAppend(
  span: CallSpan | null,
  answer: AnswerTo<RequestKind> | Fault,
  clock: Pick<Clock, "now">,
): void {
  if (span === null || isFault(answer) || answer.kind !== "appended") return;
  const { durableAt } = answer;
  if (durableAt !== null) span.event("sync", Math.max(0, clock.now() - durableAt) as Micros);
  span.event("replicate", 0 as Micros);
}

/** The answer of a follower to a request for the leader. */
export function notLeaderOf({ name, leader, members }: NodeStatus): Fault {
  const known = leader === name ? null : leader;
  const address = members.find(({ id }) => id === known)?.address ?? null;
  return { code: "not-leader", leader: known, address };
}

/** Builds an unconditional append. Records get the empty fencing token, so that a fenced partition refuses them. */
function plainAppend(requestId: RequestId, draft: Draft): AppendToNode {
  return draft.kind === "records"
    ? { kind: "append", requestId, draft, expectedEndOffset: null, fencingToken: "" }
    : { kind: "append", requestId, draft, expectedEndOffset: null };
}
