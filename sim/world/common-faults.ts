// Faults that can strike every program: of processes, clocks, links, and slow disks. Starts each,
// and ends it after its time. sim/cluster/faults.ts adds those that need a node of Cairn.

import type { NodeId } from "../../src/core/base/ids.ts";
import type { FaultTarget, PlannedFault } from "../plan/plan.ts";
import type { SimServer } from "./server.ts";
import type { SimNetwork } from "./sim-network.ts";
import type { Timeline } from "./timeline.ts";

const KINDS = [
  "clog",
  "corruption",
  "frozen-wall",
  "half-close",
  "mute",
  "one-way",
  "pairs-cut",
  "partition",
  "pause",
  "rule",
  "slow-disk",
  "storm",
  "unanswered",
  "wall-step",
] as const;
export type CommonFault = Extract<PlannedFault, { kind: (typeof KINDS)[number] }>;
type NetworkFault = Exclude<
  CommonFault,
  {
    kind: "pause" | "wall-step" | "frozen-wall" | "slow-disk" | "partition" | "one-way" | "storm";
  }
>;
type Lasting = PlannedFault & { readonly forMs: number };

/** How long a busy process runs between two pauses: a few turns, and some fast disk operations. */
const RUNNING_MICROS = 500;

export function isCommon(fault: PlannedFault): fault is CommonFault {
  return isCommonKind(fault.kind);
}

export function isCommonKind(kind: PlannedFault["kind"]): boolean {
  return (KINDS as readonly string[]).includes(kind);
}

/** Is notified of paths that are cut. */
export interface PathWitness {
  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
  pathsMended(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
}

export class CommonFaults {
  readonly #timeline: Timeline;
  readonly #network: SimNetwork;
  readonly #servers: readonly SimServer[];
  /** The server that a plan means. */
  readonly #find: (target: FaultTarget) => SimServer;
  readonly #witness: PathWitness;
  /** Ends each fault that is in force. */
  readonly #inForce = new Map<PlannedFault, () => void>();

  constructor(
    timeline: Timeline,
    network: SimNetwork,
    servers: readonly SimServer[],
    find: (target: FaultTarget) => SimServer,
    witness: PathWitness,
  ) {
    this.#timeline = timeline;
    this.#network = network;
    this.#servers = servers;
    this.#find = find;
    this.#witness = witness;
  }

  begin(fault: CommonFault): void {
    switch (fault.kind) {
      case "pause":
        this.#pause(fault);
        return;
      case "wall-step":
      case "frozen-wall":
        this.#setWall(fault);
        return;
      case "slow-disk":
        this.#slowDown(fault);
        return;
      case "partition": {
        const side = this.#namesOf(fault.side);
        const rest = this.#servers.map(({ name }) => name).filter((name) => !side.includes(name));
        this.#cut(fault, side, rest, true);
        return;
      }
      case "one-way":
        this.#cutOneWay(fault);
        return;
      case "storm":
        this.#network.setStorm(fault.dropPerMille, fault.delayTimes);
        this.endLater(fault, () => this.#network.setStorm(0, 1));
        return;
      default:
        this.#worsenNetwork(fault);
    }
  }

  /** Calls `undo` after the time of the fault, or when all faults end. */
  endLater(fault: Lasting, undo: () => void): void {
    this.#inForce.set(fault, undo);
    this.#timeline.after(fault.forMs * 1000, () => {
      if (this.#inForce.delete(fault)) undo();
    });
  }

  /** Ends all faults that are in force. */
  endAll(): void {
    for (const undo of this.#inForce.values()) undo();
    this.#inForce.clear();
  }

  #pause(fault: Extract<PlannedFault, { kind: "pause" }>): void {
    const server = this.#find(fault.node);
    const { runsEveryMs } = fault;
    let resume: (() => void) | null = server.pause();
    this.endLater(fault, () => resume?.());
    if (runsEveryMs === undefined) return;
    const toggle = () => {
      if (!this.#inForce.has(fault)) return;
      const last = resume;
      resume = last === null ? server.pause() : null;
      last?.();
      this.#timeline.after(last === null ? runsEveryMs * 1000 : RUNNING_MICROS, toggle);
    };
    this.#timeline.after(runsEveryMs * 1000, toggle);
  }

  #slowDown(fault: Extract<PlannedFault, { kind: "slow-disk" }>): void {
    const { disk } = this.#find(fault.node);
    disk.slowdown = fault.times;
    disk.slowFiles = fault.files;
    this.endLater(fault, () => {
      disk.slowdown = 1;
    });
  }

  #setWall(fault: Extract<PlannedFault, { kind: "wall-step" | "frozen-wall" }>): void {
    const { wallClock } = this.#find(fault.node);
    if (fault.kind === "wall-step") {
      wallClock.step(fault.byMs);
      return;
    }
    wallClock.freeze();
    this.endLater(fault, () => wallClock.thaw());
  }

  #worsenNetwork(fault: NetworkFault): void {
    const network = this.#network;
    switch (fault.kind) {
      case "pairs-cut":
        this.#cutPairs(fault);
        return;
      case "clog":
        this.#clog(fault);
        return;
      case "mute": {
        const { name } = this.#find(fault.node);
        network.mute(name, 1);
        this.endLater(fault, () => network.mute(name, -1));
        return;
      }
      case "unanswered": {
        const { name } = this.#find(fault.node);
        network.leaveUnanswered(name, 1);
        this.endLater(fault, () => network.leaveUnanswered(name, -1));
        return;
      }
      case "rule": {
        const [from, to] = [fault.from, fault.to].map((of) => of && this.#namesOf(of));
        const { now } = this.#timeline;
        this.endLater(fault, network.rules.begin(fault, from ?? null, to ?? null, now));
        return;
      }
      case "half-close": {
        const undo = network.at(this.#find(fault.node).name)?.halfClose("reset by peer");
        if (undo !== undefined) this.endLater(fault, undo);
        return;
      }
      case "corruption":
        network.setCorruption(fault.flipPerMille);
        this.endLater(fault, () => network.setCorruption(0));
    }
  }

  #clog(fault: Extract<PlannedFault, { kind: "clog" }>): void {
    const { name } = this.#find(fault.node);
    const others = this.#servers.filter((server) => server.name !== name);
    const paths = others.flatMap((other) => [
      [name, other.name] as const,
      [other.name, name] as const,
    ]);
    for (const [from, to] of paths) this.#network.clog(from, to);
    this.endLater(fault, () => {
      for (const [from, to] of paths) this.#network.unclog(from, to);
    });
  }

  #cutPairs(fault: Extract<PlannedFault, { kind: "pairs-cut" }>): void {
    const pairs = fault.pairs.map(([one, other]) => {
      return [this.#find(one).name, this.#find(other).name] as const;
    });
    const each = (act: (from: NodeId, to: NodeId) => void) => {
      for (const [one, other] of pairs) {
        act(one, other);
        act(other, one);
      }
    };
    each((from, to) => this.#network.cut(from, to));
    for (const [one, other] of pairs) this.#witness.pathsCut([one], [other], true);
    this.endLater(fault, () => {
      each((from, to) => this.#network.uncut(from, to));
      for (const [one, other] of pairs) this.#witness.pathsMended([one], [other], true);
    });
  }

  #cutOneWay(fault: Extract<PlannedFault, { kind: "one-way" }>): void {
    const from = this.#namesOf(fault.from);
    const to = this.#namesOf(fault.to).filter((there) => from.some((here) => here !== there));
    this.#cut(fault, from, to, false);
  }

  #cut(fault: Lasting, from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    const paths: [NodeId, NodeId][] = [];
    for (const here of from)
      for (const there of to) {
        if (here === there) continue;
        paths.push([here, there]);
        if (isBothWays) paths.push([there, here]);
      }
    for (const [here, there] of paths) this.#network.cut(here, there);
    this.#witness.pathsCut(from, to, isBothWays);
    this.endLater(fault, () => {
      for (const [here, there] of paths) this.#network.uncut(here, there);
      this.#witness.pathsMended(from, to, isBothWays);
    });
  }

  /** In the order of their places, without duplicates. */
  #namesOf(targets: readonly FaultTarget[]): NodeId[] {
    const meant = new Set(targets.map((target) => this.#find(target)));
    return this.#servers.filter((server) => meant.has(server)).map(({ name }) => name);
  }
}
