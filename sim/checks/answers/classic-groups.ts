// Checks the answers to members that assign partitions themselves: they name a committed
// generation, pass on what the members have sent, and remove no member before its time.

import { equalBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import type { Generation } from "../../../src/core/entries/groups.ts";
import type {
  ClassicJoinRequest,
  ClassicSyncRequest,
  GroupAnswer,
  GroupRequest,
} from "../../../src/core/groups/group-requests.ts";
import { assignmentOf } from "../../clients/classic-member.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroupModel } from "../state/group-model.ts";

/** A timeout may pass sooner by this factor, because the clock of a node may be fast. */
const FAST_CLOCK = 0.85;

type Joined = Extract<GroupAnswer, { kind: "joined" }>;

interface Open {
  readonly request: GroupRequest;
  readonly at: Instant;
  readonly leadership: string;
  readonly commitIndex: number;
}

export class ClassicGroups extends Checker {
  readonly #model: Pick<GroupModel, "at">;
  readonly #open = new Map<string, Open>();
  /** By the id of a member. A process always joins with the same terms. */
  readonly #joins = new Map<string, ClassicJoinRequest>();
  /** By the id of a member: its last request that found the group stable. */
  readonly #stable = new Map<string, Open>();
  readonly #left = new Set<string>();

  constructor(model: Pick<GroupModel, "at">) {
    super();
    this.#model = model;
  }

  offered(node: Computer, message: ShortRequest): void {
    if (message.kind !== "group-member") return;
    const { request, requestId } = message;
    if (request.kind === "leave") this.#left.add(request.member);
    if (!request.kind.startsWith("classic-")) return;
    if (request.kind === "classic-join")
      this.#joins.set(request.member || request.newMember, request);
    const known = { leadership: leadershipOf(node), commitIndex: node.raft?.commitIndex ?? 0 };
    this.#open.set(`${node.name} ${requestId}`, { request, at: this.stage.now, ...known });
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (this.#open.size === 0) return;
    const key = `${node.name} ${answer.requestId}`;
    const open = this.#open.get(key);
    this.#open.delete(key);
    if (open === undefined || node.raft === null || open.leadership !== leadershipOf(node)) return;
    const { request } = open;
    const asked = `${node.name} answers "${request.kind}" of ${request.member || "a new member"}`;
    if (answer.kind === "fault") {
      const { code } = answer.fault;
      const why = this.#whyStays(code, open, this.stage.now);
      if (why === null) return;
      const facts = [`${asked} with ${code}`, why] as const;
      this.report({ property: "group-member-stays", facts, node: node.name });
    } else if (answer.kind === "group-member" && answer.answer.kind !== "id-required") {
      const why = this.#whyWrong(open, answer.answer, node.raft.commitIndex);
      if (answer.answer.kind === "alive") this.#stable.set(request.member, open);
      if (why === null) return;
      const facts = [`${asked} with "${answer.answer.kind}"`, why] as const;
      this.report({ property: "group-told", facts, node: node.name });
    }
  }

  #whyStays(code: string, { request, leadership }: Open, now: Instant): string | null {
    const { member, instance } = request;
    if (code === "malformed") return "the request is valid";
    if (instance !== null) return null;
    if (code === "instance-replaced") return "it has no instance name";
    const [stable, join] = [this.#stable.get(member), this.#joins.get(member)];
    if (code !== "unknown-member" || join === undefined || this.#left.has(member)) return null;
    if (stable?.leadership !== leadership) return null;
    const limitMs = Math.min(join.sessionTimeoutMs, join.rebalanceTimeoutMs);
    const sinceMs = Math.round((now - stable.at) / 1000);
    if (sinceMs >= limitMs * FAST_CLOCK) return null;
    return `it was in a stable group ${sinceMs} ms ago, and has ${limitMs} ms to join again`;
  }

  /** Null if the answer was true at an entry between the request and `last`. */
  #whyWrong({ request, commitIndex }: Open, answer: GroupAnswer, last: number): string | null {
    let why: string | null = null;
    for (let index = commitIndex; index <= last; index++) {
      const generation = this.#model.at(request.group, index)?.generation;
      why = generation === undefined ? "no such group" : this.#compare(request, answer, generation);
      if (why === null) break;
    }
    return why;
  }

  #compare(request: GroupRequest, answer: GroupAnswer, committed: Generation): string | null {
    const { number, protocol, members } = committed;
    const told = answer.kind === "joined" ? answer : (request as ClassicSyncRequest);
    if (told.generation !== number) return `generation ${number} is committed`;
    // A static member gets a new id within a generation.
    const isListed = members.some(({ id, instance }) => {
      return instance === null ? id === told.member : instance === request.instance;
    });
    if (!isListed) return `generation ${number} does not have ${told.member}`;
    if ("protocol" in answer && answer.protocol.name !== protocol?.name)
      return `generation ${number} has the protocol ${protocol?.name}`;
    if (answer.kind === "joined") return this.#compareMembers(answer, committed);
    if (answer.kind !== "synced") return null;
    // Members on Kafka connections check their assignments themselves.
    if (this.#joins.get(request.member)?.clientId !== undefined) return null;
    // The first member may have assigned to the former id of a static member.
    if (answer.assignment.length === 0 && request.instance !== null) return null;
    const assigned = assignmentOf(number, request.member, request.instance);
    return equalBytes(answer.assignment, assigned) ? null : "it was assigned something else";
  }

  #compareMembers(answer: Joined, { members, number }: Generation): string | null {
    // A static member may have restarted since.
    const leader = this.#joins.get(answer.leader)?.instance ?? answer.leader;
    if (leader !== (members[0]?.instance ?? members[0]?.id))
      return `${members[0]?.id} assigns in generation ${number}`;
    const offerOf = (id: string) =>
      this.#joins.get(id)?.protocols.find(({ name }) => name === answer.protocol.name);
    const ignorant = members.find(({ id }) => offerOf(id) === undefined);
    if (ignorant !== undefined) return `${ignorant.id} has not offered ${answer.protocol.name}`;
    const names = (all: readonly { id: string; instance: string | null }[]) =>
      all.map(({ id, instance }) => instance ?? id).sort();
    const expected = names(answer.member === answer.leader ? members : []).join();
    if (names(answer.members).join() !== expected) return `it must list ${expected || "nobody"}`;
    const altered = answer.members.find(({ id, metadata }) => {
      const offer = offerOf(id);
      return offer === undefined || !equalBytes(offer.metadata, metadata);
    });
    return altered === undefined ? null : `${altered.id} has sent other metadata`;
  }
}

function leadershipOf({ name, life, raft }: Computer): string {
  return `${name} ${life} ${raft?.term}`;
}
