// The faults of the object store, and those that wait for a step of offloading. Each step takes
// milliseconds, so faults at fixed times hardly ever meet one.

import type { NeededObject } from "../../src/backup/objects.ts";
import { type FrozenBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import type { StoreOperation, StoreResult } from "../../src/core/ports/object-store.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import { nameOf } from "../clients/client-topics.ts";
import type { Computer, Observer } from "../observe/observer.ts";
import type { PlannedFault } from "../plan/plan.ts";
import { isClaim, type SimStore } from "../world/sim-store.ts";
import type { SimComputer } from "./computer.ts";

type Planned<Kind> = Extract<PlannedFault, { kind: Kind }>;
export type PlannedStoreFault = Planned<
  "store-outage" | "slow-store" | "damaged-object" | "locked-objects"
>;
type Aimed = Planned<"at-offload-step">;
/** Starts a fault after the current event, or later. */
type Begin = (fault: PlannedFault, afterMs?: number) => void;

/** Begins a fault of the store, and returns what ends it. */
export function beginStoreFault(
  store: SimStore,
  fault: PlannedStoreFault,
  node: NodeId | null,
): () => void {
  if (fault.kind === "store-outage") {
    store.goAway(fault.forMs, node);
    return () => undefined;
  }
  if (fault.kind === "slow-store") {
    store.slowdown = fault.times;
    return () => {
      store.slowdown = 1;
    };
  }
  if (fault.kind === "locked-objects") {
    store.isLocked = (name) => !isClaim(name);
    return () => {
      store.isLocked = () => false;
    };
  }
  const names = [...store.objects.keys()].filter((name) => !isClaim(name));
  const name = names[Math.floor(((names.length - 1) * fault.perMille) / 1000)];
  if (name === undefined) return () => undefined;
  return fault.how === "archive"
    ? store.archive(name)
    : store.damage(name, (bytes) => harmed(bytes, fault));
}

/**
 * Gives computers a wrong store, path or key. A setting that all of them share is wrong only if the
 * log lists an object that contradicts it. Otherwise it is simply the cluster's configuration.
 */
export class WrongStores {
  readonly #all: readonly SimComputer[];
  #onAll: Planned<"wrong-store"> | null = null;

  constructor(all: readonly SimComputer[]) {
    this.#all = all;
  }

  /** Restarts one computer, or all, with the setting. Returns what corrects it. */
  begin(fault: Planned<"wrong-store">, only: SimComputer | null): () => void {
    if (only === null) {
      const topics = this.#all.flatMap(({ host }) => host?.topicMetrics().topics ?? []);
      if (!topics.some(({ name, offloadedBytes }) => offloadedBytes > 0 && isAbout(fault, name)))
        return () => undefined;
      this.#onAll = fault;
    }
    const restartWith = (settings: SimComputer["storeSettings"]) => {
      for (const computer of only === null ? this.#all : [only]) {
        computer.storeSettings = settings;
        computer.crashFor("process", 20);
      }
    };
    const typo = `typo ${fault.node} ${fault.atMs}`;
    const wrong = {
      path: { path: typo },
      key: { keyIds: [typo] },
      "no-key": { keyIds: [] },
      "no-store": null,
    };
    restartWith(wrong[fault.how]);
    return () => {
      if (this.#onAll === fault) this.#onAll = null;
      restartWith({});
    };
  }

  /** A backup with these objects has replaced the log. It may be older than the first object. */
  restored(objects: readonly NeededObject[]): void {
    const fault = this.#onAll;
    if (fault === null || objects.some(({ topic }) => isAbout(fault, topic))) return;
    for (const computer of this.#all) computer.storeSettings = {};
  }
}

function isAbout({ topic }: Planned<"wrong-store">, name: string): boolean {
  return topic === undefined || name === nameOf(topic);
}

function harmed(bytes: FrozenBytes, { how }: Planned<"damaged-object">): FrozenBytes | null {
  if (how === "remove") return null;
  if (how === "halve") return freeze(bytes.slice(0, bytes.length >> 1));
  const at = how === "flip-directory" ? 20 : bytes.length - 1;
  return freeze(bytes.map((byte, nth) => (nth === at ? byte ^ 1 : byte)));
}

export class OffloadStepWatch implements Observer {
  readonly #begin: Begin;
  #armed: { readonly fault: Aimed; left: number }[] = [];
  /** The last entry that counted as a step. Each is sent several times. */
  #sentIndex = 0;

  constructor(begin: Begin) {
    this.#begin = begin;
  }

  mishapBegan(fault: PlannedFault): void {
    if (fault.kind === "at-offload-step") this.#armed.push({ fault, left: fault.nth });
  }

  healed(): void {
    this.#armed = [];
  }

  storeApplied(node: Computer, operation: StoreOperation, result: StoreResult): void {
    if (result.kind === "stored") this.#reach(isClaim(result.name) ? "claim" : "upload", node);
    else if (operation.kind === "get") this.#reach("read", node);
    else if (operation.kind === "delete" && !isClaim(operation.name)) this.#reach("deletion", node);
  }

  frameSent(
    from: Computer,
    _to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (this.#armed.length === 0 || message?.kind !== "append-request") return;
    for (const entry of message.entries) {
      const step = entry.index > this.#sentIndex ? stepOf(entry) : null;
      if (step === null) continue;
      this.#sentIndex = entry.index;
      this.#reach(step, from);
    }
  }

  #reach(step: Aimed["step"], { place }: Computer): void {
    const struck = this.#armed.find((armed) => armed.fault.step === step && --armed.left === 0);
    if (struck === undefined) return;
    this.#armed = this.#armed.filter((armed) => armed !== struck);
    const { fault } = struck;
    this.#begin(faultOf(fault, place));
    if (fault.how === "undelivered")
      this.#begin(faultOf({ ...fault, how: "process" }, place), fault.forMs);
  }
}

function stepOf({ control }: EntryHead): Aimed["step"] | null {
  if (control?.kind === "trim") return control.partition === undefined ? null : "trim";
  const change = control?.kind === "offload" ? control.change.kind : null;
  return change === "stored" || change === "dropped" ? change : null;
}

function faultOf({ how, atMs, forMs }: Aimed, node: number): PlannedFault {
  switch (how) {
    case "process":
    case "power":
      return { kind: "crash", node, how, atMs, effect: null, downMs: forMs };
    case "pause":
      return { kind: "pause", node, atMs, forMs };
    case "cut":
      return { kind: "partition", side: [node], atMs, forMs };
    case "undelivered": {
      const all = { to: null, afterMs: 0, skip: 0, count: null, faultMs: 0, healthMs: 0 };
      const drop = { kind: "rule", message: "append-request", verdict: "drop" } as const;
      return { ...drop, from: [node], ...all, atMs, forMs };
    }
    case "outage":
      return { kind: "store-outage", node: null, atMs, forMs };
    case "damage":
      return { kind: "damaged-object", how: "flip-block", perMille: 1000, atMs, forMs };
  }
}
