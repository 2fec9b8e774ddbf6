// A simulated member of a group whose members assign the partitions, by Kafka's classic protocol.
// It joins, gets its assignment, and then sends heartbeats and commits. It processes no records:
// the server passes assignments on without reading them.

import { type FrozenBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { Offset, PartitionId } from "../../src/core/base/ids.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import type { GroupCommit } from "../../src/core/entries/groups.ts";
import type {
  GroupAnswer,
  GroupRequest,
  JoinedMember,
} from "../../src/core/groups/group-requests.ts";
import type { ShortAnswer } from "../cluster/requests.ts";
import type { RequestMaker } from "./client-path.ts";
import type { PlannedMember } from "./group-member.ts";
import { ATTEMPT_MICROS, type SimCaller } from "./sim-caller.ts";

const REBALANCE_MS = 600;
const HEARTBEAT_MICROS = 200_000;
/** Longer than a join or an assignment waits for the other members. */
const TIMEOUT_MICROS = 1_200_000;
/** All lists have "range", so that no member is refused. */
const PROTOCOLS = [["range"], ["sticky", "range"], ["range", "sticky"]] as const;

export function bytesOfText(text: string): FrozenBytes {
  return freeze(Uint8Array.from(text, (character) => character.charCodeAt(0)));
}

/** What the first member assigns. A static member keeps it when it restarts with another id. */
export function assignmentOf(generation: number, id: string, instance: string | null): FrozenBytes {
  return bytesOfText(`${generation} ${instance ?? id}`);
}

export class ClassicMember {
  readonly #caller: SimCaller;
  readonly #planned: PlannedMember;
  readonly #name: string;
  readonly #ended: () => void;
  /** Empty until the server has given it one. */
  #id = "";
  #joins = 0;
  #generation = 0;
  #cancel: () => void = () => undefined;
  #isOver = false;
  #awakeAt = 0;

  /** `name` differs from that of every other process; `ended` is called once. */
  constructor(caller: SimCaller, planned: PlannedMember, name: string, ended: () => void) {
    this.#caller = caller;
    this.#planned = planned;
    this.#name = name;
    this.#ended = ended;
  }

  /** Lives as long as the plan says. */
  live(): void {
    const { forMs, pauseMs, leaves } = this.#planned;
    this.#join();
    this.#caller.after(forMs * 500, () => {
      this.#awakeAt = this.#caller.context.timeline.now + pauseMs * 1000;
    });
    this.#caller.after((forMs + pauseMs) * 1000, () => {
      if (this.#isOver) return;
      if (leaves && this.#id !== "") {
        const request = { kind: "leave", ...this.#from } as const;
        this.#send((requestId) => ({ kind: "group-member", requestId, request }));
      }
      this.die();
    });
  }

  die(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#cancel();
    this.#ended();
  }

  get #from(): Pick<GroupRequest, "group" | "member" | "instance"> {
    const { group, isStatic } = this.#planned;
    const instance = isStatic ? `static-${this.#caller.id}` : null;
    return { group: `group-${group}`, member: this.#id, instance };
  }

  #join(): void {
    const { id, prng } = this.#caller;
    const protocols = (PROTOCOLS[id % PROTOCOLS.length] ?? []).map((name) => {
      return { name, metadata: bytesOfText(`${name} ${id} ${this.#planned.topics.join()}`) };
    });
    const request: GroupRequest = {
      kind: "classic-join",
      ...this.#from,
      protocolType: "consumer",
      protocols,
      newMember: `${this.#name}.${++this.#joins}`,
      isIdRequired: prng.chance(1, 2),
      sessionTimeoutMs: this.#planned.sessionMs,
      rebalanceTimeoutMs: REBALANCE_MS,
    };
    this.#ask(request, () => this.#join());
  }

  #sync(members: readonly JoinedMember[]): void {
    const generation = this.#generation;
    const assignments = new Map(
      members.map(({ id, instance }) => [id, assignmentOf(generation, id, instance)]),
    );
    const request = { kind: "classic-sync", ...this.#from, generation, assignments } as const;
    this.#ask(request, () => this.#sync(members));
  }

  #beat(): void {
    const [generation, from] = [this.#generation, this.#from];
    this.#ask({ kind: "classic-heartbeat", ...from, generation }, () => this.#beat());
    if (!this.#caller.prng.chance(1, 4)) return;
    // Offset 0 skips no record.
    const offsets = [{ partition: 0 as PartitionId, offset: 0 as Offset, metadata: from.member }];
    const by = { generation, member: from.member };
    const change: GroupCommit = { kind: "commit", group: from.group, by, offsets };
    this.#send((requestId, wall) => {
      const draft = controlDraft({ kind: "group", change }, wall);
      return { kind: "append", requestId, draft, expectedEndOffset: null };
    });
  }

  #accept(answer: GroupAnswer): void {
    if (answer.kind === "id-required") {
      this.#id = answer.member;
      this.#later(0, () => this.#join());
    } else if (answer.kind === "joined") {
      this.#id = answer.member;
      this.#generation = answer.generation;
      this.#later(this.#planned.workMs * 1000, () => this.#sync(answer.members));
    } else this.#later(HEARTBEAT_MICROS, () => this.#beat());
  }

  #refused(answer: ShortAnswer | null, again: () => void): void {
    const fault = answer?.kind === "fault" ? answer.fault : null;
    const code = fault?.code;
    if (code === "instance-replaced") {
      this.die();
      return;
    }
    if (code === "unknown-member") this.#id = "";
    const mustJoin =
      code === "unknown-member" || code === "old-generation" || code === "rebalance-in-progress";
    if (fault === null) this.#caller.tryAnotherNode();
    else this.#caller.learnFrom(fault);
    this.#later(this.#caller.drawBackoff(), mustJoin ? () => this.#join() : again);
  }

  /** `again` repeats the request. */
  #ask(request: GroupRequest, again: () => void): void {
    const computer = this.#caller.believedLeader();
    const make: RequestMaker = (requestId) => ({ kind: "group-member", requestId, request });
    const timeout = request.kind === "classic-heartbeat" ? ATTEMPT_MICROS : TIMEOUT_MICROS;
    const requestId = this.#caller.ask(computer, make, timeout, (reply) => {
      const answer = reply?.answer ?? null;
      if (this.#isOver) return;
      if (answer === null) this.#cancel();
      if (answer?.kind === "group-member") this.#accept(answer.answer);
      else this.#refused(answer, again);
    });
    const cancel: RequestMaker = () => ({ kind: "cancel", requestId });
    this.#cancel = () => void this.#caller.context.path.ask(computer, cancel, () => undefined);
  }

  /** The checkers see the answer. */
  #send(make: RequestMaker): void {
    this.#caller.ask(this.#caller.believedLeader(), make, ATTEMPT_MICROS, () => undefined);
  }

  /** Runs `act` once the process is not paused; never if it has died. */
  #later(span: number, act: () => void): void {
    const left = this.#awakeAt - this.#caller.context.timeline.now;
    this.#caller.after(Math.max(span, left), () => {
      if (!this.#isOver) act();
    });
  }
}
