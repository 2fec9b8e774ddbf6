// After healing, one more member of each consumer group processes what the others have left. It
// ends once it owns all partitions, everything in them is committed, and it is alone in the group.

import type { Offset, PartitionId } from "../../src/core/base/ids.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { RequestMaker } from "./client-path.ts";
import { freshnessOf } from "./client-reads.ts";
import { namesOf, type PlannedMember, SimGroupMember } from "./group-member.ts";
import { ATTEMPT_MICROS, type SimCaller } from "./sim-caller.ts";

const POLL_INTERVAL_MICROS = 150_000;

export class GroupFinisher {
  readonly #caller: SimCaller;
  readonly #group: string;
  readonly #topics: readonly string[];
  readonly #isQuiet: () => boolean;
  readonly #planned: PlannedMember;
  /** Null until it joins. */
  #member: SimGroupMember | null = null;
  #isDone = false;

  /** `isQuiet` says whether no other client can append any more. */
  constructor(caller: SimCaller, group: number, topics: readonly number[], isQuiet: () => boolean) {
    this.#caller = caller;
    this.#group = `group-${group}`;
    this.#topics = namesOf(topics);
    this.#isQuiet = isQuiet;
    this.#planned = {
      kind: "group-member",
      client: caller.id,
      group,
      topics: [...topics],
      sessionMs: 3000,
      workMs: 0,
      forMs: 0,
      atMs: 0,
      times: 1,
      everyMs: 0,
      isStatic: false,
      pauseMs: 0,
      leaves: true,
    };
  }

  join(): void {
    this.#member = new SimGroupMember(this.#caller, this.#planned, "last", () => {
      this.#isDone = true;
    });
    this.#pollLater();
  }

  /** A request of a new member would remind the leader of work that it has forgotten. */
  joinWhenEmpty(): void {
    const names = [this.#group];
    this.#ask(
      (requestId) => ({ kind: "read-groups", requestId, names }),
      (answer) => {
        if (answer?.kind === "groups" && (answer.groups[0]?.members.length ?? 0) === 0) this.join();
        else this.#caller.after(2 * POLL_INTERVAL_MICROS, () => this.joinWhenEmpty());
      },
    );
  }

  /** Why it goes on, in a sentence; null if it has ended. */
  get why(): string | null {
    if (this.#isDone) return null;
    if (this.#member === null) return `${this.#group} still lists members that have died`;
    return `the last member of ${this.#group} has not processed all records of its topics`;
  }

  #pollLater(): void {
    if (this.#isDone) return;
    this.#caller.after(POLL_INTERVAL_MICROS, () => {
      if (this.#isQuiet()) this.#poll();
      else this.#pollLater();
    });
  }

  #poll(): void {
    this.#ask(
      (requestId) => ({ kind: "read-topics", requestId, names: this.#topics }),
      (answer) => {
        const ends = answer?.kind === "topics" ? endsIn(answer) : null;
        if (ends === null || this.#member?.hasDone(ends) !== true) this.#pollLater();
        else this.#lookAtMembers();
      },
    );
  }

  /** Members that have died are removed when their sessions end. */
  #lookAtMembers(): void {
    const names = [this.#group];
    this.#ask(
      (requestId) => ({ kind: "read-groups", requestId, names }),
      (answer) => {
        const isAlone = answer?.kind === "groups" && (answer.groups[0]?.members.length ?? 0) < 2;
        if (isAlone) this.#member?.leave();
        else this.#pollLater();
      },
    );
  }

  #ask(
    make: (...of: Parameters<RequestMaker>) => ShortRequest,
    then: (answer: ShortAnswer | null) => void,
  ) {
    const leader = this.#caller.believedLeader();
    const answered = (answer: ShortAnswer | null) => {
      const isLate = answer?.kind === "fault" && answer.fault.code === "deadline-exceeded";
      if (answer === null || isLate) this.#caller.tryAnotherNode();
      else if (answer.kind === "fault") this.#caller.learnFrom(answer.fault);
      then(answer);
    };
    const fresh = freshnessOf("linearizable");
    this.#caller.ask(
      leader,
      make,
      2 * ATTEMPT_MICROS,
      (reply) => answered(reply?.answer ?? null),
      fresh,
    );
  }
}

/** Where the records of each partition end. */
function endsIn({ topics }: Extract<ShortAnswer, { kind: "topics" }>): Map<PartitionId, Offset> {
  const partitions = topics.flatMap((topic) => topic.partitions);
  return new Map(partitions.map(({ id, endOffset }) => [id, endOffset]));
}
