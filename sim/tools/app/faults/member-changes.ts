// Wipes, adds and removes the members of a program's cluster, with the operator and the faults of
// Cairn's own seeds. Like a careful operator, it makes one change at a time, on a whole cluster.

import { nameOf as memberName } from "../../../../src/core/entries/cluster-members.ts";
import type { SimComputer } from "../../../cluster/computer.ts";
import type { FaultTarget } from "../../../plan/plan.ts";
import type { EventLoop } from "../../../programs/event-loop.ts";
import type { World } from "../../../world.ts";
import type { AppFault } from "../app-plan.ts";
import type { AppStory } from "../story/story.ts";

const POLL_MS = 20;
/** A leader replaces one wiped member in 30 s, and a script may hold a node for ever. */
const WAIT_MS = 60_000;

export class MemberChanges {
  /** Each is called with the name of a new member, as it starts. */
  readonly whenAdded: ((name: string) => void)[] = [];
  readonly #world: World;
  readonly #loop: EventLoop;
  readonly #story: AppStory;
  readonly #members: SimComputer[];
  readonly #spares: SimComputer[];
  /** The instants until which members are known to be away. A fault begins an event after it is decided. */
  readonly #awayUntil = new Map<SimComputer, number>();
  /** The later members, and whether a program has embedded each, so that it joins by itself. */
  readonly #joinsItself = new Map<SimComputer, boolean>();
  #queue: Promise<void> = Promise.resolve();

  constructor(world: World, loop: EventLoop, story: AppStory) {
    const { computers } = world.datacenter;
    this.#world = world;
    this.#loop = loop;
    this.#story = story;
    this.#members = computers.slice(0, world.plan.founders ?? computers.length);
    this.#spares = computers.slice(this.#members.length);
  }

  /** Counts these members as away for a time, if the others are a working majority. */
  maybeSpare(computers: readonly SimComputer[], forMs: number): boolean {
    const { now } = this.#world;
    const working = this.#members.filter(
      (each) =>
        !computers.includes(each) && isWorking(each) && (this.#awayUntil.get(each) ?? 0) <= now,
    );
    if (2 * working.length <= this.#members.length) return false;
    for (const each of computers) this.#awayUntil.set(each, now + forMs * 1000);
    return true;
  }

  /** True for a later member, which the operator then leaves to add itself. */
  claimJoin(computer: SimComputer): boolean {
    if (this.#joinsItself.has(computer)) this.#joinsItself.set(computer, true);
    return this.#joinsItself.has(computer);
  }

  /** Resolves when the cluster is whole again. `begins` is called for each node that is struck. */
  strike({ kind, nodes }: AppFault, forMs: number, begins: (name: string) => void): Promise<void> {
    const targets: readonly FaultTarget[] = nodes ?? ["leader"];
    const isWhole = (): boolean =>
      this.#members.every(isWorking) && this.#members.some(({ raft }) => raft?.role === "leader");
    this.#queue = this.#queue.then(async () => {
      for (const target of targets) {
        if (!(await this.#waitFor(isWhole))) return;
        const isAdded = kind === "add-member";
        const computer = isAdded
          ? this.#spares.shift()
          : this.#world.datacenter.faults.find(target);
        if (computer === undefined || !(isAdded || this.maybeSpare([computer], forMs))) return;
        begins(computer.name);
        if (kind === "wipe") await this.#wipe(computer, forMs);
        else if (isAdded) await this.#add(computer, forMs);
        else await this.#removeFor(computer, forMs);
      }
    });
    return this.#queue;
  }

  async #wipe(computer: SimComputer, downMs: number): Promise<void> {
    const before = computer.raft?.self;
    this.#world.strike({ kind: "wipe", node: computer.place, atMs: 0, downMs, returns: true });
    if (await this.#waitFor(() => computer.raft?.self !== before && isWorking(computer), downMs))
      this.#story.event(`${computer.name} is a voter again`);
  }

  async #add(computer: SimComputer, forMs: number): Promise<void> {
    this.#world.datacenter.timeline.after(0, () => {
      computer.isHeld = false;
      computer.maybeStart();
    });
    this.#joinsItself.set(computer, false);
    for (const hook of this.whenAdded) hook(computer.name);
    await this.#sleep(forMs);
    if (await this.#change(computer, "add-member")) this.#members.push(computer);
  }

  async #removeFor(computer: SimComputer, forMs: number): Promise<void> {
    // A removed member cannot add itself again.
    this.#joinsItself.delete(computer);
    await this.#change(computer, "remove-member");
    await this.#sleep(forMs);
    this.#story.event(`${computer.name} is restarted, to be added again`);
    const node = computer.place;
    this.#world.strike({ kind: "crash", node, how: "process", effect: null, atMs: 0, downMs: 0 });
    await this.#sleep(POLL_MS);
    await this.#change(computer, "add-member");
  }

  /** Asks again if the leader refuses, as it does while another node is down. */
  async #change(computer: SimComputer, kind: "add-member" | "remove-member"): Promise<boolean> {
    const { workload, datacenter } = this.#world;
    const operation = { client: 0, atMs: 0, node: computer.place };
    const isAdded = kind === "add-member";
    let isAnswered: (() => boolean) | null = null;
    const isDone = await this.#waitFor(() => {
      if (isAnswered?.() === false) return false;
      const { raft } = datacenter.faults.find("leader");
      const isVoter = raft?.membership.voters.map(memberName).includes(computer.member);
      if (raft?.role === "leader" && isVoter === isAdded) return true;
      if (this.#joinsItself.get(computer) === true) return false;
      isAnswered = workload.add([
        isAdded ? { kind, ...operation, asVoter: true } : { kind, ...operation },
      ]);
      return false;
    });
    if (isDone) this.#story.event(`${computer.name} is ${isAdded ? "a voter" : "no member"} now`);
    return isDone;
  }

  /** False if it has waited in vain. */
  async #waitFor(condition: () => boolean, extraMs = 0): Promise<boolean> {
    for (let waitedMs = 0; !condition(); waitedMs += POLL_MS) {
      if (waitedMs >= WAIT_MS + extraMs) return false;
      await this.#sleep(POLL_MS);
    }
    return true;
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#loop.after(ms * 1000, resolve));
  }
}

function isWorking({ raft, isPaused }: SimComputer): boolean {
  return raft?.isVoter === true && !isPaused;
}
