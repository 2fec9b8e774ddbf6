// Checks that a leader does by itself what its consumer groups need: it removes members that are
// silent, and gives an owner to each partition that members want. The next request of a new member
// would hide that it has forgotten to. Only time counts in which nothing hinders the leader.

import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { Assigned } from "../../src/base/group-requests.ts";
import type { Generation } from "../../src/base/groups.ts";
import type { Instant, LogIndex, RequestId } from "../../src/base/ids.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { GroupModel } from "./group-model.ts";
import type { TopicModel } from "./topic-model.ts";
import type { Report } from "./violation.ts";

/** Longer than a leader gathers changes, and waits before it proposes again. */
const PLANNING_MICROS = 900_000;
/** The slowest clock of a plan needs a ninth longer for a time limit. */
const DRIFT_FACTOR = 1.2;
/** A longer time between two turns of a leader is a pause of its process. */
const TURN_GAP_MICROS_MAX = 70_000;
/**
 * In the classic protocol a silent member stays while its join waits, and is listed until the
 * others have joined again or their sessions have ended.
 */
const CLASSIC_MICROS = 3_000_000;
const LOOK_MICROS = 100_000;

/** Times are sums of the microseconds in which this leader could work. */
interface Leadership {
  readonly life: number;
  readonly term: number;
  lastTurnAt: Instant;
  able: number;
  lookedAt: number;
  /** By the id of a member. */
  readonly heardAt: Map<string, number>;
  /** The members whose heartbeats wait. */
  readonly beating: Map<RequestId, string>;
  /** The last answer to a heartbeat, by group and member. The log has no releases. */
  readonly told: Map<string, Assigned>;
  /** By group, generation and partition. */
  unownedSince: Map<string, number>;
}

/** Null for plans without groups. */
export function groupProgressFor(
  { operations }: Plan,
  ...parts: ConstructorParameters<typeof GroupProgress>
): GroupProgress | null {
  const hasGroups = operations.some(({ kind }) => kind === "group-member");
  return hasGroups ? new GroupProgress(...parts) : null;
}

export class GroupProgress {
  readonly #model: Pick<GroupModel, "allAt">;
  readonly #topics: Pick<TopicModel, "topicAt">;
  readonly #report: Report;
  /** By place. */
  readonly #leaderships: Leadership[] = [];

  constructor(
    model: Pick<GroupModel, "allAt">,
    topics: Pick<TopicModel, "topicAt">,
    report: Report,
  ) {
    this.#model = model;
    this.#topics = topics;
    this.#report = report;
  }

  offered({ place }: Computer, request: ClientRequest): void {
    const leadership = this.#leaderships[place];
    const member = memberIn(request);
    if (member !== null) leadership?.heardAt.set(member, leadership.able);
    if (request.kind === "group-member" && request.request.kind === "heartbeat")
      leadership?.beating.set(
        request.requestId,
        `${request.request.group} ${request.request.member}`,
      );
  }

  answered({ place }: Computer, answer: Answer): void {
    const leadership = this.#leaderships[place];
    const member = leadership?.beating.get(answer.requestId);
    if (leadership === undefined || member === undefined) return;
    leadership.beating.delete(answer.requestId);
    if (answer.kind === "group-member" && answer.answer.kind === "assigned")
      leadership.told.set(member, answer.answer);
  }

  afterTurn(node: Computer, now: Instant): void {
    const { raft, place, life } = node;
    if (raft?.role !== "leader") return;
    let own = this.#leaderships[place];
    if (own?.life !== life || own.term !== raft.term) {
      const times = { lastTurnAt: now, able: 0, lookedAt: 0 };
      const members = { heardAt: new Map(), beating: new Map(), told: new Map() };
      own = { life, term: raft.term, ...times, ...members, unownedSince: new Map() };
      this.#leaderships[place] = own;
    }
    const gap = now - own.lastTurnAt;
    own.lastTurnAt = now;
    const isAble = raft.commitIndex === raft.lastIndex && raft.transferTo === null;
    if (!isAble || gap > TURN_GAP_MICROS_MAX) return;
    own.able += gap;
    if (own.able - own.lookedAt < LOOK_MICROS) return;
    own.lookedAt = own.able;
    this.#look(node, own, raft.commitIndex);
  }

  #look({ name: node }: Computer, own: Leadership, index: LogIndex): void {
    const report = (first: string, since: number) => {
      const second = `${node} has led unhindered for ${Math.round((own.able - since) / 1000)} ms since`;
      this.#report({ property: "group-moves-on", facts: [first, second], node });
    };
    const unownedSince = new Map<string, number>();
    for (const { name, generation } of this.#model.allAt(index)) {
      const slack = PLANNING_MICROS + (generation.protocol === null ? 0 : CLASSIC_MICROS);
      for (const { id, sessionTimeoutMs } of generation.members) {
        const heardAt = own.heardAt.get(id) ?? 0;
        const limit = sessionTimeoutMs * 1000 * DRIFT_FACTOR + slack;
        if (own.able - heardAt > limit) report(`${id} is silent, and stays in ${name}`, heardAt);
      }
      for (const id of this.#unowned(name, generation, own, index)) {
        const what = `partition number ${id} has no owner in generation ${generation.number} of ${name}`;
        const since = own.unownedSince.get(what) ?? own.able;
        unownedSince.set(what, since);
        if (own.able - since > PLANNING_MICROS) report(what, since);
      }
    }
    own.unownedSince = unownedSince;
  }

  #unowned(
    group: string,
    { members, protocol, number }: Generation,
    { told }: Leadership,
    index: LogIndex,
  ): number[] {
    if (protocol !== null) return [];
    const owned = members.flatMap(({ id, partitions }) => {
      const last = told.get(`${group} ${id}`);
      return last?.generation === number ? last.partitions : partitions;
    });
    const names = new Set(members.flatMap(({ topics }) => topics));
    const wanted = [...names].flatMap(
      (name) => this.#topics.topicAt(name, index)?.partitions ?? [],
    );
    return wanted.map(({ id }) => id).filter((id) => !owned.includes(id));
  }
}

/** The member that shows by this request that it is alive. */
function memberIn(request: ClientRequest): string | null {
  if (request.kind === "group-member") {
    const { request: asked } = request;
    return asked.kind === "classic-join" ? asked.member || asked.newMember : asked.member;
  }
  const control = request.kind === "append" ? request.draft.control : undefined;
  const change = control?.kind === "group" ? control.change : null;
  return change?.kind === "commit" ? (change.by?.member ?? null) : null;
}
