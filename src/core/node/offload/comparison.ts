// Before local copies go, a voter other than the leader reads the object with its own address and
// keys, and compares it with its own frames. That finds a leader with a wrong bucket, a wrong key or
// a wrong frame. Both sides are here. The leader repeats its request until it has the outcome.

import { assertAtMost } from "../../base/assert.ts";
import { equalBytes } from "../../base/encoding/bytes.ts";
import type { Instant, MemberId, Offset, PartitionId, WallMs } from "../../base/ids.ts";
import { abortedRangeIn } from "../../entries/abort-list.ts";
import { MEMBERS_MAX, nameOf } from "../../entries/cluster-members.ts";
import type { Entry, PartitionSpan } from "../../entries/entry.ts";
import type { StoredObject } from "../../entries/offload.ts";
import type { BlockRecords } from "../../offload/object-format.ts";
import type { Links } from "../links/links.ts";
import type { Live } from "../live.ts";
import { pause, resultWithin, type Task, TaskRunner } from "../task.ts";
import { type CompareMessage, encodeCompare } from "../wire/compare-wire.ts";
import { BadObjectProblem, Problem } from "./problem.ts";
import { attempt, type OffloadSteps } from "./steps.ts";
import { NEEDS_KEY, type StoreCheck } from "./store-check.ts";

type Request = Extract<CompareMessage, { kind: "request" }>;
type Outcome = Extract<CompareMessage, { kind: "outcome" }>;

/** The leader asks another voter after this many requests without an answer, or at first this many in all. */
const SILENCES_MAX = 3;
const REQUESTS_MAX = 600;
/** A voter waits this many heartbeats for the commit of the records. */
const COMMIT_WAITS_MAX = 40;

const NO_VOTER = "no other voter can be reached to compare an object";
const NO_LEARNER =
  "no learner can be reached to compare the first object: start one, or check this node's offload-to and offload-key-file and then remove them";
const HAD_KEY =
  "had a key when it last answered: set offload-key-file here, or restart this node to upload without encryption";
const SILENT = "it does not answer";
/** An outcome has only a text, so these two are part of the protocol. */
const DISK_HUNG = "its disk does not respond";
const REFUSES_PLAINTEXT = "it has a key, and the object is not encrypted";
/** A placeholder object, used to ask only whether unencrypted objects are accepted. */
const NO_OBJECT: StoredObject = {
  name: "none",
  keyId: "",
  bytes: 0,
  directoryBytes: 0,
  directoryCrc: 0,
  newestAt: 0 as WallMs,
};

/** What the leader waits for. */
interface Asked {
  readonly id: string;
  silences: number;
  outcome: Outcome | null;
  resume: (outcome: Outcome) => void;
}

export class ObjectComparison {
  readonly #steps: OffloadSteps;
  readonly #check: StoreCheck;
  readonly #links: Pick<Links, "routeTo" | "send" | "isUp">;
  /** Runs the comparison that another member has asked for. */
  readonly runner: TaskRunner;
  /** This voter's answer to the last request. */
  #answer: CompareMessage | null = null;
  #asked: Asked | null = null;
  #turn = 0;
  #requestsMax = REQUESTS_MAX;
  /** The members that have not objected to objects without a key, in this leadership. */
  readonly #allowPlaintext = new Set<MemberId>();
  /** The members that have a key which this leader lacks. They count even if they stop or leave. */
  readonly #refusePlaintext = new Set<MemberId>();
  /** The voters whose last comparison has failed. */
  readonly #failing = new Set<MemberId>();

  constructor(
    steps: OffloadSteps,
    check: StoreCheck,
    links: Pick<Links, "routeTo" | "send" | "isUp">,
  ) {
    this.#steps = steps;
    this.#check = check;
    this.#links = links;
    this.runner = new TaskRunner(steps.context);
  }

  /**
   * The members of which one must confirm an object: the other voters. A sole voter needs a learner,
   * but only for the first object. Later, that object shows a wrong store or key (store-check.ts).
   */
  get witnesses(): MemberId[] {
    const { state, self } = this.#steps.context.replica;
    const voters = state.membership.voters.filter((id) => id !== self);
    if (voters.length > 0 || this.#check.newestKeyId !== null) return voters;
    return state.membership.members.map(({ id }) => id).filter((id) => id !== self);
  }

  get #noWitness(): string {
    return this.#steps.context.replica.state.membership.voters.length > 1 ? NO_VOTER : NO_LEARNER;
  }

  /** This node no longer leads. */
  reset(): void {
    this.#allowPlaintext.clear();
    this.#refusePlaintext.clear();
    this.#failing.clear();
    this.#check.forgetRefusal();
  }

  /** Throws if a member has a key. Until the first encrypted object, the log does not show that. */
  *confirmPlaintext(): Task<void> {
    const { state, self } = this.#steps.context.replica;
    for (const { id } of state.membership.members) {
      if (id === self || this.#allowPlaintext.has(id) || !this.#links.isUp(id)) continue;
      const why = yield* this.#ask(id, NO_OBJECT);
      if (why === SILENT || why === DISK_HUNG) continue;
      this.#allowPlaintext.add(id);
      this.#refusePlaintext.delete(id);
    }
    const [refuser] = this.#refusePlaintext;
    if (refuser !== undefined) throw new Problem(`${nameOf(refuser)} ${HAD_KEY}`);
    const { witnesses } = this;
    if (witnesses.length > 0 && !witnesses.some((id) => this.#allowPlaintext.has(id)))
      throw new Problem(this.#noWitness);
    this.#check.notePlaintextRefused(false);
  }

  /** Throws unless one witness finds the object right. The witnesses take turns. */
  *confirm(object: StoredObject): Task<void> {
    const { witnesses } = this;
    if (witnesses.length === 0) return yield* this.compare(object);
    const first = this.#turn++ % witnesses.length;
    let problem = this.#noWitness;
    for (const witness of [...witnesses.slice(first), ...witnesses.slice(0, first)]) {
      if (!this.#links.isUp(witness)) continue;
      const why = yield* this.#ask(witness, object);
      if (why === null) return void this.#failing.delete(witness);
      const member = nameOf(witness);
      if (!this.#failing.has(witness))
        this.#steps.context.output.notice("warn", "object-unconfirmed", { member, why });
      this.#failing.add(witness);
      problem = `${member} cannot confirm an object: ${why}`;
    }
    throw new Problem(problem);
  }

  /** Returns why the voter does not confirm the object, or null. No other voter may overrule a key. */
  *#ask(voter: MemberId, object: StoredObject): Task<string | null> {
    const { replica, options } = this.#steps.context;
    const id = this.#steps.nonce();
    const commitIndex = replica.state.committed.index;
    const asked: Asked = { id, silences: 0, outcome: null, resume: () => undefined };
    this.#asked = asked;
    for (let sent = 0; asked.outcome === null; sent++) {
      if (asked.silences++ >= SILENCES_MAX) return SILENT;
      if (sent === this.#requestsMax) {
        this.#requestsMax *= 2;
        return SILENT;
      }
      this.#send(voter, { kind: "request", id, commitIndex, object });
      yield* resultWithin<Outcome>(options.electionTimeoutMax, (_, then) => {
        asked.resume = then;
      });
    }
    if (asked.outcome.problem !== REFUSES_PLAINTEXT) return asked.outcome.problem;
    this.#allowPlaintext.clear();
    const hasNoKey = this.#check.keyIds?.length === 0;
    this.#check.notePlaintextRefused(hasNoKey);
    if (hasNoKey) this.#refusePlaintext.add(voter);
    const why = hasNoKey ? NEEDS_KEY : "its offload-key-file lacks the line `none`";
    throw new BadObjectProblem(`${nameOf(voter)} refuses objects without a key: ${why}`);
  }

  received(now: Instant, from: MemberId, message: CompareMessage): void {
    const asked = this.#asked;
    if (message.kind === "request") this.#requested(now, from, message);
    else if (asked?.id === message.id) {
      asked.silences = 0;
      if (message.kind !== "outcome") return;
      asked.outcome = message;
      asked.resume(message);
    }
  }

  #requested(now: Instant, from: MemberId, request: Request): void {
    const { raft, isDiskHung } = this.#steps.context.replica;
    if (from !== raft?.leader) return;
    if (isDiskHung) {
      // The leader would go on waiting for a voter that is "working", and upload nothing meanwhile.
      this.runner.cancel();
      this.#answer = { kind: "outcome", id: request.id, problem: DISK_HUNG };
    } else if (this.#answer?.id !== request.id) {
      this.#answer = { kind: "working", id: request.id };
      this.runner.start(now, this.#serve(from, request));
    }
    this.#send(from, this.#answer);
  }

  *#serve(leader: MemberId, { id, commitIndex, object }: Request): Task<void> {
    const { replica, options } = this.#steps.context;
    const isBehind = () => object.bytes > 0 && replica.state.committed.index < commitIndex;
    for (let waits = 0; waits < COMMIT_WAITS_MAX && isBehind(); waits++)
      yield* pause(options.heartbeatInterval);
    const problem = isBehind()
      ? new Problem("it has not caught up")
      : yield* attempt(this.compare(object));
    this.#answer = { kind: "outcome", id, problem: problem?.message ?? null };
    this.#send(leader, this.#answer);
  }

  #send(to: MemberId, message: CompareMessage): void {
    const route = this.#links.routeTo(to, "control");
    if (route !== null) this.#links.send(route.link, encodeCompare(route.route, message));
  }

  /** The object must have every local record up to its end that no earlier object has. */
  *compare(object: StoredObject): Task<void> {
    const steps = this.#steps;
    const { keyIds } = yield* steps.perform({ kind: "keys" });
    // An object that is listed already may be older than the key.
    const isNewPlaintext =
      object.keyId === "" &&
      keyIds.length > 0 &&
      !keyIds.includes("") &&
      !steps.context.replica.state.topics.offload.listsAny(new Set([object.name]));
    if (isNewPlaintext) throw new BadObjectProblem(REFUSES_PLAINTEXT);
    if (object.bytes === 0) return;
    yield* this.#check.prove();
    const { directory } = yield* steps.readDirectory(object);
    const ends = new Map<PartitionId, Offset>();
    yield* steps.readBlocks(object, directory, function* (block, stored) {
      const { partition: id, firstOffset, endOffset } = block;
      const differs = (offset: number) =>
        new BadObjectProblem(
          `${object.name} differs from the log at offset ${offset} of partition ${id}`,
        );
      const localStart = () => steps.context.replica.state.topics.committedRecords(id).startOffset;
      const before = ends.get(id) ?? directory.partitions.get(id)?.before.endOffset ?? 0;
      const gapFrom = Math.max(before, localStart()) as Offset;
      // A recovery leaves gaps, and this voter must have the same one.
      const local = firstOffset > gapFrom ? yield* steps.readLocal(id, gapFrom) : undefined;
      if (local && local.entries[0]?.partition?.offset !== firstOffset) throw differs(before);
      ends.set(id, endOffset);
      for (let nth = 0; nth < stored.entries.length;) {
        const { offset, count } = (stored.entries[nth] as Entry).partition as PartitionSpan;
        const from = Math.max(offset, localStart()) as Offset;
        const local = from < offset + count ? yield* steps.readLocal(id, from) : null;
        const same = local === null ? 1 : countSame(local, stored, nth);
        if (same === 0) throw differs(from);
        nth += same;
      }
    });
  }

  checkBounds(live: Live): void {
    for (const members of [this.#allowPlaintext, this.#refusePlaintext, this.#failing])
      assertAtMost("witnesses", members, live.isLeading ? MEMBERS_MAX : 0);
  }
}

/** How many entries of `stored` from `first` on equal those of `local`, with their outcomes. */
function countSame(local: BlockRecords, stored: BlockRecords, first: number): number {
  const differs = (own: Entry, nth: number): boolean => {
    const other = stored.entries[first + nth];
    if (other === undefined || !equalBytes(own.frame, other.frame)) return true;
    return (abortedRangeIn(local, own) === null) !== (abortedRangeIn(stored, other) === null);
  };
  const nth = local.entries.findIndex(differs);
  return nth === -1 ? local.entries.length : nth;
}
