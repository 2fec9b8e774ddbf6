// The verbs with which a script strikes nodes and processes. They extend those of `startCluster()`,
// so a test moves between real and virtual time with little change. A scripted fault lasts until the
// script ends it, whatever the faults of the plan do meanwhile.

import type { NodeId } from "../../src/core/base/ids.ts";
import { nameOf } from "../../src/core/entries/cluster-members.ts";
import type { Role } from "../../src/core/raft/protocol.ts";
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
  /** n0, n1 and so on. A node that a fault adds is not among them. */
  readonly names: readonly string[];
  /** Waits up to a minute until a node leads that can reach a majority, and returns its name. */
  leader(): Promise<string>;
  status(name: string): SimulatedStatus;
  /** Ends a node or a spawned process as `kill -9` would. It stays down until `restart`. */
  kill(name: string): Promise<void>;
  /** As `kill`, but the disks also lose or tear unsynced writes. Without names, it strikes all nodes. */
  cutPower(...names: string[]): Promise<void>;
  /** Starts a process, or a node with its data, and waits for that. If it runs, it is killed first. */
  restart(name: string): Promise<void>;
  /** Stops a node or a process, as SIGSTOP would, until `resume`. */
  freeze(name: string): Promise<void>;
  resume(name: string): Promise<void>;
  /** Cuts a node off from the other nodes, but not from clients; or a process from all nodes. */
  isolate(name: string): void;
  /**
   * Drops everything between the sides. A single side is cut off from all other nodes. With several
   * sides, a node that is in none of them still reaches all. So does a process that is not named.
   */
  partition(...sides: (readonly string[])[]): void;
  /** Ends what `isolate` and `partition` have done. Nodes that were killed stay down. */
  heal(): void;
}

/** What a script can do to a process of the user's program. */
export interface ScriptedProcess {
  readonly isUp: boolean;
  kill(): void;
  restart(): Promise<void>;
  /** Returns the function that lets it go on. */
  pause(): () => void;
  /** Notes a partition for the picture. Returns the function that notes its end. */
  cutOff(what: string): () => void;
}

/** Longer than the faults that a seed draws can keep a cluster without a leader. */
const LEADER_WAIT_MS = 60_000;

type Cut = readonly [readonly NodeId[], readonly NodeId[]];

export class ScriptedCluster implements SimulatedCluster {
  readonly names: readonly NodeId[];
  readonly #all: readonly NodeId[];
  readonly #datacenter: Datacenter;
  readonly #until: Until;
  readonly #tell: (line: string) => void;
  readonly #processes: () => ReadonlyMap<string, ScriptedProcess>;
  readonly #cuts: Cut[] = [];
  readonly #processCuts: { process: string; nodes: readonly string[]; end: () => void }[] = [];
  /** What resumes each frozen node or process. */
  readonly #frozen = new Map<string, () => void>();

  /** `tell` gets a line for each fault. `firstCount` nodes are there from the beginning. */
  constructor(
    datacenter: Datacenter,
    until: Until,
    tell: (line: string) => void,
    processes: () => ReadonlyMap<string, ScriptedProcess> = () => new Map(),
    firstCount: number = datacenter.computers.length,
  ) {
    this.#processes = processes;
    this.#all = datacenter.computers.map(({ name }) => name);
    this.names = Object.freeze(this.#all.slice(0, firstCount));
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
    const process = this.#processOf(name);
    if (process !== undefined) return this.#atOnce(`${name} is killed`, process.kill);
    const computer = this.#find(name);
    await this.#inEvent(`${name} is killed`, () => takeDown(computer, "process"));
  }

  async cutPower(...names: string[]): Promise<void> {
    const struck = names.length > 0 ? names : this.#all;
    const computers = struck.map((name) => this.#find(name));
    await this.#inEvent(`the power of ${struck.join(", ")} is cut`, () => {
      for (const computer of computers) takeDown(computer, "power");
    });
  }

  async restart(name: string): Promise<void> {
    const process = this.#processOf(name);
    if (process !== undefined) return this.#atOnce(`${name} is restarted`, process.restart);
    const computer = this.#find(name);
    await this.#inEvent(`${name} is restarted`, () => {
      takeDown(computer, "process");
      computer.isHeld = false;
      computer.maybeStart();
    });
    await this.#until(() => computer.hasOpened || computer.isHeld, { what: `${name} to start` });
  }

  async freeze(name: string): Promise<void> {
    const target = this.#processOf(name) ?? this.#find(name);
    if (!target.isUp) return this.#atOnce(`${name} is down, and cannot be frozen`, () => undefined);
    await this.#atOnce(`${name} is frozen`, () => {
      const resumeEarlier = this.#frozen.get(name);
      this.#frozen.set(name, target.pause());
      resumeEarlier?.();
    });
  }

  async resume(name: string): Promise<void> {
    if (this.#processOf(name) === undefined) this.#find(name);
    const resume = this.#frozen.get(name);
    this.#frozen.delete(name);
    if (resume !== undefined) await this.#inEvent(`${name} is resumed`, resume);
  }

  isolate(name: string): void {
    this.partition([name]);
  }

  partition(...given: (readonly string[])[]): void {
    if (given.length === 0 || !given.every(Array.isArray))
      throw new TypeError('partition: pass lists of names, as in partition(["n0"], ["n1", "n2"])');
    const sides = given.map((side) =>
      side.map((name) => (this.#processOf(name) ? name : this.#find(name).name)),
    );
    const named = sides.flat();
    const twice = named.find((name, nth) => named.indexOf(name) !== nth);
    if (twice !== undefined) throw new RangeError(`partition: ${twice} is named twice`);
    if (sides.length === 1) sides.push(this.#all.filter((name) => !named.includes(name)));
    if (this.#nodesIn(sides.flat()).length === 0)
      throw new RangeError("partition: name a node too, because processes only talk to nodes");
    if (sides.filter((side) => side.length > 0).length < 2)
      throw new RangeError(
        `partition: this cuts nothing, because no node is on another side than ${named.join(", ")}`,
      );
    for (const [nth, side] of sides.entries()) {
      const others = sides.slice(nth + 1).flat();
      if (side.length === 0 || others.length === 0) continue;
      this.#tell(`${side.join(", ")} cannot reach ${others.join(", ")}`);
      this.#cutNodes(side, others);
      this.#cutProcesses(side, others);
      this.#cutProcesses(others, side);
    }
  }

  /** Whether a partition separates a process from a node. */
  separates(process: string, node: string): boolean {
    return this.#processCuts.some((cut) => cut.process === process && cut.nodes.includes(node));
  }

  heal(): void {
    if (this.#cuts.length + this.#processCuts.length > 0) this.#tell("the network is healed");
    for (const { end } of this.#processCuts.splice(0)) end();
    for (const cut of this.#cuts.splice(0)) {
      for (const path of pathsOf(cut)) this.#datacenter.network.uncut(...path);
      this.#datacenter.observers.notify("pathsMended", ...cut, true);
    }
  }

  #cutNodes(side: readonly string[], others: readonly string[]): void {
    const cut: Cut = [this.#nodesIn(side), this.#nodesIn(others)];
    if (cut.some(({ length }) => length === 0)) return;
    this.#cuts.push(cut);
    for (const path of pathsOf(cut)) this.#datacenter.network.cut(...path);
    this.#datacenter.observers.notify("pathsCut", ...cut, true);
  }

  #cutProcesses(side: readonly string[], others: readonly string[]): void {
    const nodes = this.#nodesIn(others);
    for (const process of nodes.length > 0 ? side : []) {
      const end = this.#processOf(process)?.cutOff(`cannot reach ${nodes.join(", ")}`);
      if (end !== undefined) this.#processCuts.push({ process, nodes, end });
    }
  }

  #nodesIn(side: readonly string[]): NodeId[] {
    return side.filter((name): name is NodeId => this.#all.includes(name as NodeId));
  }

  /** If a node has the same name, the node is meant. */
  #processOf(name: string): ScriptedProcess | undefined {
    return this.#all.includes(name as NodeId) ? undefined : this.#processes().get(name);
  }

  /** Strikes in this very instant. A process that has struck itself stops at the wait. */
  async #atOnce(what: string, task: () => unknown): Promise<void> {
    this.#tell(what);
    await task();
    await this.#until(() => true, { what });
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
    const spawned = [...this.#processes().keys()];
    const others =
      spawned.length === 0 || spawned.includes(name)
        ? ""
        : ` or the processes ${spawned.join(", ")}`;
    throw new RangeError(`${name} is none of the nodes ${this.#all.join(", ")}${others}${hint}`);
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
