// Builds the computers, networks and clients of a plan, and connects them to its faults and observers.

import type { NodeId } from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { BATCH_BYTES_MAX } from "../../src/core/entries/topics.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import { FoundingTracker } from "../checks/clusters/foundings.ts";
import { ClientPath } from "../clients/client-path.ts";
import type { RecordValues } from "../clients/sim-record.ts";
import { Digest } from "../observe/digest.ts";
import type { Observer, Stage } from "../observe/observer.ts";
import { RunObservers } from "../observe/observers.ts";
import { type ClusterPlan, clusterPlansOf, mayFoundAgain, type Plan } from "../plan/plan.ts";
import { nameOf } from "../world/server.ts";
import type { SimGossipNetwork } from "../world/sim-gossip-network.ts";
import { type FrameWitness, SimNetwork } from "../world/sim-network.ts";
import { SimStore } from "../world/sim-store.ts";
import type { Timeline } from "../world/timeline.ts";
import { SimCluster } from "./cluster.ts";
import { type ComputerParts, type MachineOf, membersOf, SimComputer } from "./computer.ts";
import { ClusterFaults } from "./faults.ts";
import { Interruptions } from "./interruptions.ts";
import type { Losses } from "./losses.ts";
import { NODE_FRAMES } from "./node-frames.ts";
import { storeOldObjects } from "./old-data.ts";
import { makeGossipNetwork } from "./sim-discovery.ts";
import { OffloadStepWatch } from "./store-faults.ts";
import { NodeSupervisor } from "./supervisor.ts";

export interface DatacenterParts {
  readonly stage: Stage;
  readonly timeline: Timeline;
  readonly losses: Losses;
  readonly observers: readonly Observer[];
  readonly machineOf: MachineOf;
  readonly values: RecordValues;
  readonly stopped: ComputerParts["stopped"];
}

export class Datacenter {
  readonly plan: Plan;
  readonly timeline: Timeline;
  readonly losses: Losses;
  readonly digest = new Digest();
  readonly observers: RunObservers;
  readonly foundings: FoundingTracker | null;
  readonly network: SimNetwork;
  /** Null in plans without one. */
  readonly store: SimStore | null;
  readonly computers: readonly SimComputer[];
  readonly clusters: readonly SimCluster[];
  /** Most plans have only this cluster. */
  readonly first: SimCluster;
  readonly supervisor: NodeSupervisor;
  readonly faults: ClusterFaults;
  readonly #parts: DatacenterParts;
  /** Null in plans without discovery. */
  readonly #gossip: SimGossipNetwork | null;
  readonly #clientPath: ClientPath;
  readonly #interruptions: Interruptions;
  readonly #steps: OffloadStepWatch | null;

  constructor(parts: DatacenterParts) {
    const { stage, observers, machineOf, values } = parts;
    const { plan } = stage;
    const prng = new Prng(plan.seed);
    this.#parts = parts;
    this.plan = plan;
    this.timeline = parts.timeline;
    this.losses = parts.losses;
    this.supervisor = new NodeSupervisor(this.timeline);
    this.foundings = mayFoundAgain(plan) ? new FoundingTracker() : null;
    this.#interruptions = new Interruptions((fault) => this.faults.beginSoon(fault));
    this.#steps = plan.store
      ? new OffloadStepWatch((...what) => this.faults.beginSoon(...what))
      : null;
    const own = [this.losses, this.foundings, this.#interruptions, this.#steps].filter(
      (observer) => observer !== null,
    );
    this.observers = new RunObservers([...own, ...observers], BATCH_BYTES_MAX);

    this.network = this.#makeNetwork(prng.fork("sim.network"));
    this.#gossip = this.#makeGossip(prng.fork("sim.gossip-network"));
    this.store = this.#makeStore(prng.fork("sim.store"));
    this.#clientPath = new ClientPath(
      this.timeline,
      plan.network,
      prng.fork("sim.client-path"),
      this.foundings !== null,
    );
    this.computers = this.#makeComputers(prng.fork("sim.computers"), machineOf);
    for (const { address, name } of this.computers) this.network.reuse(address, name);
    this.clusters = clusterPlansOf(plan).map((clusterPlan, nth) => {
      const clusterPrng = prng.fork(nth === 0 ? "sim.workload" : `sim.workload ${nth}`);
      return this.#makeCluster(clusterPlan, values, clusterPrng);
    });
    this.first = this.clusters[0] as SimCluster;
    this.faults = new ClusterFaults(this);
  }

  start(): void {
    for (const computer of this.computers) if (!computer.isHeld) computer.start();
    for (const { workload } of this.clusters) workload.begin();
  }

  /** Ends the faults so far. The plan may have more. */
  calm(): void {
    this.faults.calm();
    for (const computer of this.computers) computer.maybeStart();
    this.#interruptions.healed();
    this.#steps?.healed();
    for (const { workload } of this.clusters) workload.skipTo(this.plan.calmAtMs ?? 0);
    this.#calmNetworks();
  }

  /** Ends all faults. Some nodes may fail for good at this moment; the others must recover. */
  heal(): void {
    for (const { workload } of this.clusters) workload.askTails(this.plan.settleMs);
    // Without its founders a cluster would never exist, and the run would show nothing.
    const isUnfounded = this.clusters.some((cluster) => cluster.isUnfounded);
    const isResting = this.clusters.some((cluster) => cluster.isResting());
    this.faults.heal(isUnfounded || isResting ? [] : this.plan.outside);
    this.#calmNetworks();
    for (const { workload, computers } of this.clusters) {
      workload.close();
      if (computers.some(({ disk }) => disk.isBounded))
        workload.makeRoom(this.plan.makesRoomAfterMs);
      if (this.plan.recoversIdle !== true) workload.probe();
      workload.finishGroups(this.plan.groupsEmptyFirst === true);
    }
    this.observers.notify("healed");
  }

  /** Restarts all nodes at once, so that only what is durable can still be read. */
  cutPower(): void {
    const up = this.computers.filter(({ host, isOutside }) => host !== null && !isOutside);
    for (const computer of up) computer.crash("power");
    for (const computer of up) computer.maybeStart();
  }

  /** The first sentence that there is about any of the clusters. */
  firstOf(describe: (cluster: SimCluster) => string | null): string | null {
    for (const cluster of this.clusters) {
      const sentence = describe(cluster);
      if (sentence !== null) return sentence;
    }
    return null;
  }

  #calmNetworks(): void {
    this.network.calm();
    this.#gossip?.calm();
    this.store?.calm();
    this.#clientPath.isRough = false;
  }

  #reportAltered(entry: Entry, computer: SimComputer): void {
    const facts = [
      `${computer.name} answered a read with records at offset ${entry.offset} (index ${entry.index})`,
      "no client ever wrote records with these bytes",
    ];
    this.#parts.stage.report({
      property: "records-unaltered",
      facts,
      at: this.timeline.now,
      node: computer.name,
    });
  }

  #makeNetwork(prng: Prng): SimNetwork {
    const sent: FrameWitness = (from, to, lane, frame) => {
      this.digest.mixBytes(frame);
      return this.observers.notifyFrame(this.#find(from), to, lane, frame);
    };
    const network = new SimNetwork(this.timeline, this.plan.network, prng, sent, NODE_FRAMES);
    network.taken = (by, from, message) => {
      this.observers.notifyTaken(this.#find(by), from, message as RaftMessage | null);
    };
    network.evicted = (from, to) => this.observers.notify("frameEvicted", from, to);
    network.refused = (from, frame) =>
      this.observers.notify("frameRefused", this.#find(from), frame);
    return network;
  }

  #makeGossip(prng: Prng): SimGossipNetwork | null {
    const { discovery, nodes } = this.plan;
    if (discovery === null) return null;
    const names = Array.from({ length: nodes }, (_, place) => nameOf(place));
    const parts = { timeline: this.timeline, network: this.network, digest: this.digest };
    const sent = (name: NodeId) => {
      const computer = this.computers.find((each) => each.name === name);
      if (computer !== undefined) this.observers.notify("gossipSent", computer);
    };
    const isCut = (name: NodeId) => this.#find(name).isGossipCut;
    return makeGossipNetwork(discovery, { ...parts, prng, names, sent, isCut });
  }

  #makeStore(prng: Prng): SimStore | null {
    if (this.plan.store === undefined) return null;
    const store = new SimStore(this.timeline, this.plan.store, prng);
    storeOldObjects(this.plan, store);
    store.witness = (by, operation, result, isOfCopy) => {
      this.digest.mixText(result.kind === "stored" ? result.name : result.kind);
      this.observers.notify("storeApplied", this.#find(by), operation, result, isOfCopy);
    };
    if (this.observers.has("storeAnswered"))
      store.answerWitness = (by, operation, result) =>
        this.observers.notify("storeAnswered", this.#find(by), operation, result);
    return store;
  }

  #makeComputers(prng: Prng, machineOf: MachineOf): SimComputer[] {
    const parts: ComputerParts = {
      plan: this.plan,
      timeline: this.timeline,
      network: this.network,
      observers: this.observers,
      digest: this.digest,
      prng,
      members: membersOf(this.plan),
      gossip: this.#gossip,
      store: this.store,
      machineOf,
      starts: (computer) => {
        this.faults.disks.beforeStart(computer);
        if (this.losses.emptied > 0 && this.first.isEmpty) this.losses.foundersEmptied();
      },
      answered: (computer, answer) => {
        this.digest.mixText(answer.kind);
        this.digest.mixCount(answer.requestId);
        this.observers.notifyAnswered(computer, answer);
        this.#clientPath.answered(computer, answer);
      },
      effect: (computer, operation, edge) => this.faults.effect(computer, operation, edge),
      reachedCrashPoint: (computer, point) => this.faults.reachedCrashPoint(computer, point),
      tookTurn: (computer) => this.faults.tookTurn(computer),
      disputed: () => this.faults.disputed(),
      stopped: this.#parts.stopped,
      wentDown: (computer) => this.#clientPath.broke(computer),
    };
    return parts.members.map((_, place) => new SimComputer(place, parts));
  }

  #makeCluster(clusterPlan: ClusterPlan, values: RecordValues, prng: Prng): SimCluster {
    return new SimCluster({
      plan: this.plan,
      clusterPlan,
      values,
      prng,
      history: this.#parts.stage.history,
      timeline: this.timeline,
      observers: this.observers,
      path: this.#clientPath,
      computers: this.computers,
      store: this.store,
      foundings: this.foundings,
      isSound: (computer) => this.faults.isSound(computer),
      returned: (call) => this.observers.notify("returned", call),
      altered: (entry, computer) => this.#reportAltered(entry, computer),
    });
  }

  clusterOf(computer: SimComputer): SimCluster {
    return this.clusters.find(({ computers }) => computers.includes(computer)) ?? this.first;
  }

  #find(name: string): SimComputer {
    return this.computers.find((computer) => computer.name === name) as SimComputer;
  }
}
