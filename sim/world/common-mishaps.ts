// Mishaps that can strike every program: of processes, clocks, links, and slow disks. Starts each,
// and ends it after its time. sim/cluster/mishaps.ts adds those that need a node of Cairn.

import type { NodeId } from "../../src/base/ids.ts";
import type { PlannedMishap, Target } from "../plan/plan.ts";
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
export type CommonMishap = Extract<PlannedMishap, { kind: (typeof KINDS)[number] }>;
type NetworkMishap = Exclude<
  CommonMishap,
  {
    kind: "pause" | "wall-step" | "frozen-wall" | "slow-disk" | "partition" | "one-way" | "storm";
  }
>;
type Lasting = PlannedMishap & { readonly forMs: number };

/** How long a busy process runs between two pauses: a few turns, and some fast disk operations. */
const RUNNING_MICROS = 500;

export function isCommon(mishap: PlannedMishap): mishap is CommonMishap {
  return isCommonKind(mishap.kind);
}

export function isCommonKind(kind: PlannedMishap["kind"]): boolean {
  return (KINDS as readonly string[]).includes(kind);
}

/** Is notified of paths that are cut. */
export interface PathWitness {
  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
  pathsMended(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
}

export class CommonMishaps {
  readonly #timeline: Timeline;
  readonly #network: SimNetwork;
  readonly #servers: readonly SimServer[];
  /** The server that a plan means. */
  readonly #find: (target: Target) => SimServer;
  readonly #witness: PathWitness;
  /** Ends each mishap that is in force. */
  readonly #inForce = new Map<PlannedMishap, () => void>();

  constructor(
    timeline: Timeline,
    network: SimNetwork,
    servers: readonly SimServer[],
    find: (target: Target) => SimServer,
    witness: PathWitness,
  ) {
    this.#timeline = timeline;
    this.#network = network;
    this.#servers = servers;
    this.#find = find;
    this.#witness = witness;
  }

  begin(mishap: CommonMishap): void {
    switch (mishap.kind) {
      case "pause":
        this.#pause(mishap);
        return;
      case "wall-step":
      case "frozen-wall":
        this.#setWall(mishap);
        return;
      case "slow-disk":
        this.#slowDown(mishap);
        return;
      case "partition": {
        const side = this.#namesOf(mishap.side);
        const rest = this.#servers.map(({ name }) => name).filter((name) => !side.includes(name));
        this.#cut(mishap, side, rest, true);
        return;
      }
      case "one-way":
        this.#cutOneWay(mishap);
        return;
      case "storm":
        this.#network.setStorm(mishap.dropPerMille, mishap.delayTimes);
        this.endLater(mishap, () => this.#network.setStorm(0, 1));
        return;
      default:
        this.#worsenNetwork(mishap);
    }
  }

  /** Calls `undo` after the time of the mishap, or when all mishaps end. */
  endLater(mishap: Lasting, undo: () => void): void {
    this.#inForce.set(mishap, undo);
    this.#timeline.after(mishap.forMs * 1000, () => {
      if (this.#inForce.delete(mishap)) undo();
    });
  }

  /** Ends all mishaps that are in force. */
  endAll(): void {
    for (const undo of this.#inForce.values()) undo();
    this.#inForce.clear();
  }

  #pause(mishap: Extract<PlannedMishap, { kind: "pause" }>): void {
    const server = this.#find(mishap.node);
    const { runsEveryMs } = mishap;
    let resume: (() => void) | null = server.pause();
    this.endLater(mishap, () => resume?.());
    if (runsEveryMs === undefined) return;
    const toggle = () => {
      if (!this.#inForce.has(mishap)) return;
      const last = resume;
      resume = last === null ? server.pause() : null;
      last?.();
      this.#timeline.after(last === null ? runsEveryMs * 1000 : RUNNING_MICROS, toggle);
    };
    this.#timeline.after(runsEveryMs * 1000, toggle);
  }

  #slowDown(mishap: Extract<PlannedMishap, { kind: "slow-disk" }>): void {
    const { disk } = this.#find(mishap.node);
    disk.slowdown = mishap.times;
    disk.slowFiles = mishap.files;
    this.endLater(mishap, () => {
      disk.slowdown = 1;
    });
  }

  #setWall(mishap: Extract<PlannedMishap, { kind: "wall-step" | "frozen-wall" }>): void {
    const { wallClock } = this.#find(mishap.node);
    if (mishap.kind === "wall-step") {
      wallClock.step(mishap.byMs);
      return;
    }
    wallClock.freeze();
    this.endLater(mishap, () => wallClock.thaw());
  }

  #worsenNetwork(mishap: NetworkMishap): void {
    const network = this.#network;
    switch (mishap.kind) {
      case "pairs-cut":
        this.#cutPairs(mishap);
        return;
      case "clog":
        this.#clog(mishap);
        return;
      case "mute": {
        const { name } = this.#find(mishap.node);
        network.mute(name, 1);
        this.endLater(mishap, () => network.mute(name, -1));
        return;
      }
      case "unanswered": {
        const { name } = this.#find(mishap.node);
        network.leaveUnanswered(name, 1);
        this.endLater(mishap, () => network.leaveUnanswered(name, -1));
        return;
      }
      case "rule": {
        const [from, to] = [mishap.from, mishap.to].map((of) => of && this.#namesOf(of));
        const { now } = this.#timeline;
        this.endLater(mishap, network.rules.begin(mishap, from ?? null, to ?? null, now));
        return;
      }
      case "half-close": {
        const undo = network.at(this.#find(mishap.node).name)?.halfClose("reset by peer");
        if (undo !== undefined) this.endLater(mishap, undo);
        return;
      }
      case "corruption":
        network.setCorruption(mishap.flipPerMille);
        this.endLater(mishap, () => network.setCorruption(0));
    }
  }

  #clog(mishap: Extract<PlannedMishap, { kind: "clog" }>): void {
    const { name } = this.#find(mishap.node);
    const others = this.#servers.filter((server) => server.name !== name);
    const paths = others.flatMap((other) => [
      [name, other.name] as const,
      [other.name, name] as const,
    ]);
    for (const [from, to] of paths) this.#network.clog(from, to);
    this.endLater(mishap, () => {
      for (const [from, to] of paths) this.#network.unclog(from, to);
    });
  }

  #cutPairs(mishap: Extract<PlannedMishap, { kind: "pairs-cut" }>): void {
    const pairs = mishap.pairs.map(([one, other]) => {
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
    this.endLater(mishap, () => {
      each((from, to) => this.#network.uncut(from, to));
      for (const [one, other] of pairs) this.#witness.pathsMended([one], [other], true);
    });
  }

  #cutOneWay(mishap: Extract<PlannedMishap, { kind: "one-way" }>): void {
    const from = this.#namesOf(mishap.from);
    const to = this.#namesOf(mishap.to).filter((there) => from.some((here) => here !== there));
    this.#cut(mishap, from, to, false);
  }

  #cut(mishap: Lasting, from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    const paths: [NodeId, NodeId][] = [];
    for (const here of from)
      for (const there of to) {
        if (here === there) continue;
        paths.push([here, there]);
        if (isBothWays) paths.push([there, here]);
      }
    for (const [here, there] of paths) this.#network.cut(here, there);
    this.#witness.pathsCut(from, to, isBothWays);
    this.endLater(mishap, () => {
      for (const [here, there] of paths) this.#network.uncut(here, there);
      this.#witness.pathsMended(from, to, isBothWays);
    });
  }

  /** In the order of their places, without duplicates. */
  #namesOf(targets: readonly Target[]): NodeId[] {
    const meant = new Set(targets.map((target) => this.#find(target)));
    return this.#servers.filter((server) => meant.has(server)).map(({ name }) => name);
  }
}
