// The members of a group whose partitions the server assigns, for the solo run of groups.

import type { Prng } from "../../../src/core/base/prng.ts";
import type { Assigned, GroupRequest, Timeouts } from "../../../src/core/groups/group-requests.ts";
import { demandSame } from "../expectations.ts";
import {
  drawTimeouts,
  faultOf,
  type GroupClients,
  type GroupQuestion,
  type GroupScene,
} from "./group-watch.ts";

export const TOPICS: readonly string[] = ["x", "y", "z"];
const WISHES = [["x"], ["x"], ["x", "y"], ["x", "y"], ["z", "y"], ["y"], ["unknown"]];

interface Process {
  readonly id: string;
  readonly instance: string | null;
  readonly timeouts: Timeouts;
  topics: readonly string[];
  /** Null: it has to join. */
  told: Assigned | null;
  last: GroupQuestion | null;
}

export class AssignedClients implements GroupClients {
  readonly #prng: Prng;
  readonly #group: string;
  readonly #processes: Process[];
  readonly #sent: GroupRequest[] = [];
  #ids = 0;

  constructor(prng: Prng, group: string) {
    this.#prng = prng;
    this.#group = group;
    const instances = [null, "one", null, "two"].slice(0, prng.between(2, 4));
    this.#processes = instances.map((instance) => this.#start(instance, prng.pick(WISHES)));
  }

  drawRequest(): GroupRequest | null {
    const prng = this.#prng;
    const nth = prng.below(this.#processes.length);
    const process = this.#read(nth);
    const { id: member, instance, topics } = process;
    const what = prng.below(40);
    if (what < 2) this.#processes[nth] = this.#start(instance, topics);
    if (what === 0) return null;
    if (what < 3) {
      const isByName = instance !== null && prng.chance(1, 2);
      return { kind: "leave", group: this.#group, member: isByName ? "" : member, instance };
    }
    if (what < 5 && this.#sent.length > 0) return prng.pick(this.#sent.slice(-12));
    if (what === 5) Object.assign(process, { topics: prng.pick(WISHES), told: null });
    const request = this.#requestOf(process);
    if (request.kind !== "heartbeat") return request;
    const { partitions = [], givesUp = [] } = process.told ?? {};
    const released = prng.pick([[], [], givesUp, givesUp.slice(0, 1), partitions]);
    return { ...request, released, waitMs: prng.pick([0, 200, 5000]) };
  }

  nextRequests(): GroupRequest[] {
    return this.#processes.flatMap((_, nth) => {
      const process = this.#read(nth);
      return process.last === null ? [this.#requestOf(process)] : [];
    });
  }

  sent(asked: GroupQuestion): void {
    const { request } = asked;
    const process = this.#processes.find(({ id }) => id === request.member);
    if (process !== undefined && request.kind !== "leave") process.last = asked;
    this.#sent.push(request);
  }

  checkSettled({ view }: GroupScene): void {
    for (const nth of this.#processes.keys()) {
      const { id, told } = this.#read(nth);
      const partitions = view?.members.find((each) => each.id === id)?.partitions;
      demandSame(`what ${id} knows`, told, { partitions, givesUp: [] });
    }
  }

  #start(instance: string | null, topics: readonly string[]): Process {
    const timeouts = drawTimeouts(this.#prng);
    return { id: `m${++this.#ids}`, instance, topics, timeouts, told: null, last: null };
  }

  /** The process after it has read its answer. */
  #read(nth: number): Process {
    const process = this.#processes[nth] as Process;
    const { last, instance, topics } = process;
    if (last === null || (last.answer === null && !last.isCancelled)) return process;
    process.last = null;
    if (last.answer?.kind === "assigned") process.told = last.answer;
    else if (![null, "not-leader"].includes(faultOf(last)))
      this.#processes[nth] = this.#start(instance, topics);
    return this.#processes[nth] as Process;
  }

  #requestOf({ id: member, instance, timeouts, topics, told }: Process): GroupRequest {
    const from = { group: this.#group, member, instance };
    if (told === null) return { kind: "join", ...from, ...timeouts, topics };
    const { generation, version, givesUp: released } = told;
    return { kind: "heartbeat", ...from, generation, version, released, waitMs: 400 };
  }
}
