// The verbs with which a script strikes the simulated nodes. They extend those of `startCluster()`,
// so a test moves between real and virtual time with little change. A scripted fault lasts until the
// script ends it, whatever the faults of the plan do meanwhile.

import type { NodeId } from "../../src/base/ids.ts";
import { nameOf } from "../../src/entries/cluster-members.ts";
import type { Role } from "../../src/raft/protocol.ts";
import { isQuorumOf } from "../checks/raft/majorities.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { Datacenter } from "../cluster/datacenter.ts";
import type { Computer } from "../observe/observer.ts";
import type { CrashKind } from "../world/disk-view.ts";
import type { Until } from "./waits.ts";

/** What a node believes. The numbers are 0 while it is down or starting. */
export interface SimulatedStatus {
  readonly role: Role | "starting" | "down";
  readonly term: number;
  /** The name of the node that it takes for the leader. */
  readonly leader: string | null;
  /** The index of the last entry in its log. */
  readonly lastIndex: number;
  /** The index of the last entry that it has fsynced. */
  readonly durableIndex: number;
  readonly commitIndex: number;
}

export interface SimulatedCluster {
  /** n0, n1 and so on. */
  readonly names: readonly string[];
  /** Waits up to a minute until a node leads that can reach a majority, and returns its name. */
  leader(): Promise<string>;
  status(name: string): SimulatedStatus;
  /** Ends a node as `kill -9` would. It stays down until `restart`. */
  kill(name: string): Promise<void>;
  /** As `kill`, but the disks also lose or tear unsynced writes. Without names, it strikes all nodes. */
  cutPower(...names: string[]): Promise<void>;
  /** Starts a node with its data, and waits until its log is open. If it runs, it is killed first. */
  restart(name: string): Promise<void>;
  /** Drops everything between this node and the others. Clients still reach it. */
  isolate(name: string): void;
  /**
   * Drops everything between the sides. A single side is cut off from all other nodes. With several
   * sides, a node that is in none of them still reaches all.
   */
  partition(...sides: (readonly string[])[]): void;
  /** Ends what `isolate` and `partition` have done. Nodes that were killed stay down. */
  heal(): void;
}

/** Longer than the faults that a seed draws can keep a cluster without a leader. */
const LEADER_WAIT_MS = 60_000;

type Cut = readonly [readonly NodeId[], readonly NodeId[]];

export class ScriptedCluster implements SimulatedCluster {
  readonly names: readonly NodeId[];
  readonly #datacenter: Datacenter;
  readonly #until: Until;
  readonly #tell: (line: string) => void;
  readonly #cuts: Cut[] = [];

  /** `tell` gets a line for each fault. */
  constructor(datacenter: Datacenter, until: Until, tell: (line: string) => void) {
    this.names = Object.freeze(datacenter.computers.map(({ name }) => name));
    this.#datacenter = datacenter;
    this.#until = until;
    this.#tell = tell;
  }

  leader(): Promise<string> {
    const find = () => this.#datacenter.computers.find((each) => this.#leadsMajority(each))?.name;
    const what = "a leader that can reach a majority";
    return this.#until(find, { what, withinMs: LEADER_WAIT_MS });
  }

  status(name: string): SimulatedStatus {
    return statusOf(this.#find(name));
  }

  async kill(name: string): Promise<void> {
    const computer = this.#find(name);
    await this.#inEvent(`${name} is killed`, () => takeDown(computer, "process"));
  }

  async cutPower(...names: string[]): Promise<void> {
    const struck = names.length > 0 ? names : this.names;
    const computers = struck.map((name) => this.#find(name));
    await this.#inEvent(`the power of ${struck.join(", ")} is cut`, () => {
      for (const computer of computers) takeDown(computer, "power");
    });
  }

  async restart(name: string): Promise<void> {
    const computer = this.#find(name);
    await this.#inEvent(`${name} is restarted`, () => {
      takeDown(computer, "process");
      computer.isHeld = false;
      computer.maybeStart();
    });
    await this.#until(() => computer.hasOpened || computer.isHeld, { what: `${name} to start` });
  }

  isolate(name: string): void {
    this.partition([name]);
  }

  partition(...given: (readonly string[])[]): void {
    if (given.length === 0 || !given.every(Array.isArray))
      throw new TypeError('partition: pass lists of names, as in partition(["n0"], ["n1", "n2"])');
    const sides = given.map((side) => side.map((name) => this.#find(name).name));
    const named = sides.flat();
    const twice = named.find((name, nth) => named.indexOf(name) !== nth);
    if (twice !== undefined) throw new RangeError(`partition: ${twice} is named twice`);
    if (sides.length === 1) sides.push(this.names.filter((name) => !named.includes(name)));
    for (const [nth, side] of sides.entries()) {
      const others = sides.slice(nth + 1).flat();
      if (side.length === 0 || others.length === 0) continue;
      this.#tell(`${side.join(", ")} cannot reach ${others.join(", ")}`);
      this.#cuts.push([side, others]);
      for (const path of pathsOf([side, others])) this.#datacenter.network.cut(...path);
      this.#datacenter.observers.notify("pathsCut", side, others, true);
    }
  }

  heal(): void {
    if (this.#cuts.length > 0) this.#tell("the network is healed");
    for (const cut of this.#cuts.splice(0)) {
      for (const path of pathsOf(cut)) this.#datacenter.network.uncut(...path);
      this.#datacenter.observers.notify("pathsMended", ...cut, true);
    }
  }

  #leadsMajority({ name, raft, isPaused }: SimComputer): boolean {
    if (raft?.role !== "leader" || isPaused) return false;
    const { computers, network } = this.#datacenter;
    const isLinked = (peer: NodeId) =>
      peer === name || network.path(name, peer).cuts + network.path(peer, name).cuts === 0;
    const reachable = computers.filter((peer) => peer.raft !== null && isLinked(peer.name));
    // After a partition, the old leader has not yet heard of its successor.
    if (reachable.some((peer) => statusOf(peer).term > raft.term)) return false;
    return isQuorumOf(raft.membership, (voter) => reachable.some((peer) => peer.name === voter));
  }

  /** Nodes start and stop in an event of their own, so that what they throw cannot reach the script. */
  async #inEvent(what: string, task: () => void): Promise<void> {
    let isDone = false;
    this.#tell(what);
    this.#datacenter.timeline.after(0, () => {
      task();
      isDone = true;
    });
    await this.#until(() => isDone, { what });
  }

  #find(name: string): SimComputer {
    const computer = this.#datacenter.computers.find((each) => each.name === name);
    if (computer !== undefined) return computer;
    const hint = "then" in Object(name) ? "; an `await` is missing" : "";
    throw new RangeError(`${name} is none of the nodes ${this.names.join(", ")}${hint}`);
  }
}

/** A line for each node, for errors. */
export function describeStatuses(nodes: readonly Computer[]): string {
  const lines = nodes.map((node) => {
    const { role, term, lastIndex, commitIndex } = statusOf(node);
    const log = ` in term ${term}, with ${lastIndex} entries, ${commitIndex} of them committed`;
    return `  ${node.name} is ${role}${node.raft === null ? "" : log}`;
  });
  return lines.join("\n");
}

function statusOf({ raft, host }: Computer): SimulatedStatus {
  return {
    role: raft?.role ?? (host === null ? "down" : "starting"),
    term: raft?.term ?? 0,
    leader: raft?.leader ? nameOf(raft.leader) : null,
    lastIndex: raft?.lastIndex ?? 0,
    durableIndex: raft?.durableIndex ?? 0,
    commitIndex: raft?.commitIndex ?? 0,
  };
}

/** A power loss also strikes the disk of a node that is down. */
function takeDown(computer: SimComputer, how: CrashKind): void {
  computer.isHeld = true;
  if (computer.isUp || how === "power") computer.crash(how);
}

function* pathsOf([side, others]: Cut): Iterable<[from: NodeId, to: NodeId]> {
  for (const here of side)
    for (const there of others) {
      yield [here, there];
      yield [there, here];
    }
}
