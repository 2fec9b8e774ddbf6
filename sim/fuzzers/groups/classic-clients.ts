// The members of a group that assign partitions themselves, for the solo run of groups.

import type { Prng } from "../../../src/core/base/prng.ts";
import type {
  GroupAnswer,
  GroupRequest,
  Timeouts,
} from "../../../src/core/groups/group-requests.ts";
import { assignmentOf, bytesOfText } from "../../clients/classic-member.ts";
import { demandAll } from "../expectations.ts";
import {
  drawTimeouts,
  faultOf,
  type GroupClients,
  type GroupQuestion,
  type GroupScene,
} from "./group-watch.ts";

const OFFERS = [["range"], ["sticky", "range"], ["sticky", "range"], ["range", "sticky"]];

interface Process {
  /** Empty until the server has given it one. */
  id: string;
  readonly instance: string | null;
  readonly timeouts: Timeouts;
  offer: readonly string[];
  metadata: string;
  /** Null: it has to join. */
  joined: Extract<GroupAnswer, { kind: "joined" }> | null;
  isSynced: boolean;
  last: GroupQuestion | null;
}

export class ClassicClients implements GroupClients {
  readonly #prng: Prng;
  readonly #group: string;
  readonly #processes: Process[];
  /** The sender of each request. */
  readonly #senders = new Map<GroupRequest, Process>();
  #sent: GroupRequest[] = [];
  /** A restart is special only in a stable group, so some follow when the group has settled. */
  #restarting: Process[] = [];
  #ids = 0;

  constructor(prng: Prng, group: string) {
    this.#prng = prng;
    this.#group = group;
    const instances = prng.shuffled([null, "one", null, "two"]).slice(0, prng.between(2, 4));
    this.#processes = instances.map((instance) => this.#start(instance, prng.pick(OFFERS)));
  }

  drawRequest(): GroupRequest | null {
    const prng = this.#prng;
    const restarted = this.#restarting.pop();
    if (restarted !== undefined) {
      Object.assign(restarted, { id: "", joined: null, last: null });
      return this.#requestOf(restarted);
    }
    const nth = prng.below(this.#processes.length);
    const process = this.#read(this.#processes[nth] as Process);
    const { id: member, instance, offer } = process;
    const what = prng.below(60);
    if (what < (instance === null ? 2 : 5)) this.#processes[nth] = this.#start(instance, offer);
    if (what === 0) {
      const isByName = instance !== null && prng.chance(1, 2);
      return { kind: "leave", group: this.#group, member: isByName ? "" : member, instance };
    }
    if (what < 5) return null;
    if (what < 8 && this.#sent.length > 0) return prng.pick(this.#sent);
    if (what === 8) process.offer = prng.pick(OFFERS);
    if (what === 9) process.metadata = prng.pick(["x", "y"]);
    if (what < 12) process.joined = null;
    if (what === 12) process.isSynced = false;
    if (process.last !== null && what > 16) return null;
    const request = this.#requestOf(process);
    if (request.kind !== "classic-join" || what < 56 || this.#processes.some(({ id }) => id === ""))
      return request;
    const protocols = [{ name: "other", metadata: bytesOfText("") }];
    return { ...request, ...(what % 2 === 0 ? { protocols } : { protocolType: "connect" }) };
  }

  nextRequests(): GroupRequest[] {
    const idle = this.#processes.filter((process) => this.#read(process).last === null);
    return idle.map((process) => this.#requestOf(process));
  }

  sent(asked: GroupQuestion): void {
    const { request } = asked;
    const process = this.#senders.get(request);
    this.#senders.delete(request);
    if (process !== undefined) process.last = asked;
    // The server draws a new id for each join without one.
    if (request.member !== "") this.#sent = [...this.#sent.slice(-12), request];
  }

  checkSettled({ view }: GroupScene): void {
    const statics = this.#processes.filter(({ instance }) => instance !== null);
    this.#restarting = [...statics, ...statics].filter(() => this.#prng.chance(1, 2));
    for (const process of this.#processes) {
      const { id, joined, isSynced } = this.#read(process);
      const isMember = view?.members.some((each) => each.id === id) === true;
      demandAll(
        { isMember, isSynced, isCurrent: joined?.generation === view?.generation },
        `${id} has its share`,
      );
    }
  }

  #start(instance: string | null, offer: readonly string[]): Process {
    const timeouts = drawTimeouts(this.#prng);
    return {
      id: "",
      instance,
      timeouts,
      offer,
      metadata: "x",
      joined: null,
      isSynced: false,
      last: null,
    };
  }

  /** The process after it has read its answer. */
  #read(process: Process): Process {
    const { last } = process;
    if (last === null || (last.answer === null && !last.isCancelled)) return process;
    process.last = null;
    const { answer } = last;
    const code = faultOf(last);
    if (answer?.kind === "id-required") process.id = answer.member;
    else if (answer?.kind === "joined")
      Object.assign(process, { id: answer.member, joined: answer, isSynced: false });
    else if (answer?.kind === "synced") process.isSynced = true;
    else if (code !== null && code !== "not-leader") process.joined = null;
    if (code === "unknown-member" || code === "instance-replaced") process.id = "";
    return process;
  }

  #requestOf(process: Process): GroupRequest {
    const request = this.#nextOf(process);
    this.#senders.set(request, process);
    return request;
  }

  #nextOf({ id, instance, timeouts, offer, metadata, joined, isSynced }: Process): GroupRequest {
    const from = { group: this.#group, member: id, instance };
    if (joined === null) {
      const protocols = offer.map((name) => ({ name, metadata: bytesOfText(name + metadata) }));
      const first = { newMember: `m${++this.#ids}`, isIdRequired: this.#prng.chance(1, 2) };
      return {
        kind: "classic-join",
        ...from,
        ...timeouts,
        ...first,
        protocolType: "consumer",
        protocols,
      };
    }
    const { generation, members } = joined;
    if (isSynced) return { kind: "classic-heartbeat", ...from, generation };
    const assignments = new Map(
      members.map((each) => [each.id, assignmentOf(generation, each.id, null)]),
    );
    return { kind: "classic-sync", ...from, generation, assignments };
  }
}
