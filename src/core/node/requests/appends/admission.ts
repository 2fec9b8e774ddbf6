// The steps of admission that batches of records and control entries share. If a step returns null or
// false, it has answered the request or handed it to answers.ts, so the caller just returns.

import { type Fault, isFault } from "../../../base/faults.ts";
import type { Instant } from "../../../base/ids.ts";
import { NO_INDEX } from "../../../base/ids.ts";
import { freesSpace } from "../../../entries/control.ts";
import type { Draft } from "../../../entries/entry.ts";
import type { LogRead } from "../../../log/protocol.ts";
import { type ClientRequest, DEFAULT_PLACE } from "../../../ports/client-requests.ts";
import { findGrowth } from "../../../state/table-bytes.ts";
import type { FoundPartition } from "../../../state/topic-state.ts";
import type { Clocks } from "../../clocks.ts";
import type { DiskGuard, PendingHandover } from "../../disk/disk-guard.ts";
import type { Leadership, ProposalGate } from "../../gate.ts";
import type { Offloading } from "../../offload/offloading.ts";
import type { AnswerOutput } from "../../output.ts";
import type { NodeOptions } from "../../protocol.ts";
import type { Then } from "../../replica/pending.ts";
import type { ReadPlace, Replica } from "../../replica.ts";
import type { DeclaredTopics } from "../../settings/declared-topics.ts";
import type { RemovalWait } from "../../settings/removal-wait.ts";
import type { ExpiryDuty } from "../../tables/expiry.ts";
import type { KeySpace } from "../../tables/key-space.ts";
import type { TableMemory } from "../../tables/table-memory.ts";
import { type AppendAnswers, OVERLOADED } from "./answers.ts";

export type ClientAppend = Extract<ClientRequest, { kind: "append" }>;

/** A full table evicts a few idle rows at a time, and a large commit of offsets may need several rounds. */
const EVICTIONS_MAX = 24;

export interface AppendParts {
  readonly options: NodeOptions;
  readonly replica: Replica;
  readonly gate: ProposalGate;
  readonly clocks: Pick<Clocks, "stamp" | "mustWait" | "leadershipChangedAt">;
  readonly output: AnswerOutput;
  readonly diskGuard: Pick<
    DiskGuard,
    "refusal" | "trimRefusal" | "admitRecords" | "releaseRecords"
  >;
  readonly handover: PendingHandover;
  readonly expiry: Pick<ExpiryDuty, "makeRoom">;
  readonly memory: Pick<TableMemory, "reserve">;
  readonly keySpace: Pick<KeySpace, "reserve">;
  readonly offloading: Pick<Offloading, "refusalFor">;
  readonly declared: Pick<DeclaredTopics, "makeWay">;
  readonly removals: Pick<RemovalWait, "maybeMark">;
  readonly notLeader: () => Fault;
}

export class AppendAdmission {
  readonly #parts: AppendParts;
  readonly #answers: AppendAnswers;

  constructor(parts: AppendParts, answers: AppendAnswers) {
    this.#parts = parts;
    this.#answers = answers;
  }

  /** Returns the leadership to propose with. Refuses the request if this node does not lead, or its disk is full. */
  enter({ requestId, draft }: ClientAppend): Leadership | null {
    const { gate, diskGuard, handover, notLeader } = this.#parts;
    const leadership = gate.enter();
    const full = freesSpace(draft) ? diskGuard.trimRefusal() : diskGuard.refusal(handover);
    const fault = leadership === null ? notLeader() : full;
    if (fault === null) return leadership;
    this.#answers.refuse(requestId, fault);
    return null;
  }

  /**
   * Reads the log on behalf of a request. Other turns run during the read, so `then` is called only if this
   * node still has the same leadership and still accepts the request.
   */
  read(
    now: Instant,
    leadership: Leadership,
    request: ClientAppend,
    place: ReadPlace,
    then: Then<LogRead>,
  ): void {
    const { replica, clocks } = this.#parts;
    const { requestId, draft } = request;
    this.#answers.suspend(requestId);
    replica.read(now, place, (read, at) => {
      const present = this.#answers.resume(requestId) ? this.enter(request) : null;
      if (present === null) return;
      if (present === leadership && !clocks.mustWait(freesSpace(draft))) then(read, at);
      else this.#answers.refuse(requestId, OVERLOADED);
    });
  }

  /** The draft with the time that its entry will get. Admission depends on that time. */
  stamped(now: Instant, draft: Draft): Draft {
    const timestamp = this.#parts.clocks.stamp(now, draft.timestamp);
    return timestamp === draft.timestamp ? draft : { ...draft, timestamp };
  }

  /** Finds the request's partition, as of the end of the log. Refuses the request if it cannot be used. */
  findPartition(now: Instant, request: ClientAppend): FoundPartition | null {
    const { replica, declared } = this.#parts;
    const { requestId, draft, topic = DEFAULT_PLACE } = request;
    const found = replica.state.topics.lastPartition(topic, request);
    if (isFault(found)) {
      this.#answers.refuseAsLeader(now, requestId, {
        fault: found,
        dependsOn: replica.state.topics.findLastChange(topic.name),
      });
      return null;
    }
    const early = declared.makeWay(now, draft, topic.name);
    if (early === null) return found;
    this.#answers.refuse(requestId, early);
    return null;
  }

  /** Whether the state admits the draft as a new entry. A full table first evicts idle rows. */
  isNew(now: Instant, request: ClientAppend, draft: Draft, { ordinal }: FoundPartition): boolean {
    const { replica, expiry, memory, keySpace } = this.#parts;
    const { requestId } = request;
    let admission = replica.state.admit(draft, request);
    for (let left = EVICTIONS_MAX; left > 0 && admission.kind === "refused"; left--) {
      if (!expiry.makeRoom(now, admission.fault)) break;
      admission = replica.state.admit(draft, request);
    }
    if (admission.kind === "new") {
      const { state } = replica;
      const { index } = state.end;
      const { topic = DEFAULT_PLACE, keysNeeded = 1 } = request;
      const fault =
        draft.idempotency === undefined
          ? memory.reserve(now, findGrowth(state, draft, request.transaction?.id))
          : keySpace.reserve(now, topic.name, keysNeeded);
      if (fault !== null) admission = { kind: "refused", fault, dependsOn: NO_INDEX };
      // Admits again if idle rows were evicted, because the draft's own producer or id may have been
      // among them.
      else if (state.end.index !== index) admission = state.admit(draft, request);
    }
    if (admission.kind === "duplicate")
      this.#answers.duplicate(requestId, admission.batch, ordinal);
    else if (admission.kind === "refused") this.#answers.refuseAsLeader(now, requestId, admission);
    return admission.kind === "new";
  }
}
