// The object store of a run, as src/ports/object-store.ts describes it. All nodes share it, and it
// outlives them. Operations take a random time and overtake each other. With faults an answer is
// lost, a write or a deletion happens long after it was reported as failed, or a read is short.

import { concat, type FrozenBytes, freeze } from "../../src/base/encoding/bytes.ts";
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import type {
  ObjectStorePort,
  StoreInbox,
  StoreOperation,
  StoreResult,
} from "../../src/ports/object-store.ts";
import { Digest } from "../observe/digest.ts";
import type { StoreProfile } from "../plan/plan.ts";
import { drawExponential } from "./exponential.ts";
import { WALL_AT_START_MS } from "./sim-clock.ts";
import type { Timeline } from "./timeline.ts";

export const SIM_STORE_ADDRESS = "s3://sim";
/** So few that listings have several pages. */
const PAGE_OBJECTS = 5;

/** Whether it is one of the small objects by which a cluster shows that it is alive. */
export function isClaim(name: string): boolean {
  return name.includes("/claims/");
}

export interface SimObject {
  readonly bytes: FrozenBytes;
  readonly writtenMs: number;
}

/** The process that uses the store. */
export interface StoreUser {
  readonly name: NodeId;
  /** Runs `arrive` now, when a paused process resumes, or never if the process is gone. */
  deliver(arrive: () => void): void;
}

/** Called when an operation has taken effect, whether or not its sender learns of it. */
export type StoreWitness = (by: NodeId, operation: StoreOperation, result: StoreResult) => void;

export class SimStore {
  /** Faults may remove objects, or replace them with damaged ones. */
  readonly objects = new Map<string, SimObject>();
  /** Every object as it was written, as a bucket with versions keeps them. */
  readonly versions = new Map<string, SimObject>();
  /** The names of the objects that `damage` has changed. */
  readonly everDamaged = new Set<string>();
  witness: StoreWitness = () => undefined;
  /** How many times longer each operation takes. */
  slowdown = 1;
  /** How far the store's clock is ahead. */
  aheadMs = 0;
  readonly #timeline: Timeline;
  readonly #profile: StoreProfile;
  readonly #prng: Prng;
  /** What damaged objects were, until they are put back, written again or deleted. */
  readonly #originals = new Map<string, SimObject>();
  #isRough = true;
  #outages: { readonly of: NodeId | null; readonly until: number }[] = [];

  constructor(timeline: Timeline, profile: StoreProfile, prng: Prng) {
    this.#timeline = timeline;
    this.#profile = profile;
    this.#prng = prng;
  }

  /** The store's clock. */
  get nowMs(): number {
    return WALL_AT_START_MS + Math.floor(this.#timeline.now / 1000) + this.aheadMs;
  }

  /** The port for one life of a process. */
  plug(user: StoreUser): ObjectStorePort {
    let inbox: StoreInbox | null = null;
    return {
      attach: (given) => {
        inbox = given;
      },
      submit: ({ storeId, operation }) =>
        this.#submit(user.name, operation, (result) =>
          user.deliver(() => inbox?.storeDone(storeId, result)),
        ),
    };
  }

  /** For this long the store cannot be reached by one node, or by any. */
  goAway(forMs: number, of: NodeId | null = null): void {
    this.#outages.push({ of, until: this.#timeline.now + forMs * 1000 });
  }

  isAwayFor(name: NodeId): boolean {
    const { now } = this.#timeline;
    return this.#outages.some(({ of, until }) => now < until && (of ?? name) === name);
  }

  /** Changes an object, or removes it. The returned function puts its earlier version back. */
  damage(name: string, harm: (bytes: FrozenBytes) => FrozenBytes | null): () => void {
    const object = this.objects.get(name);
    if (object === undefined || this.#originals.has(name)) return () => undefined;
    const bytes = harm(object.bytes);
    this.#originals.set(name, object);
    this.everDamaged.add(name);
    if (bytes === null) this.objects.delete(name);
    else this.objects.set(name, { ...object, bytes });
    return () => {
      if (this.#originals.delete(name)) this.objects.set(name, object);
    };
  }

  /** Ends the faults. Late operations that are under way still happen. */
  calm(): void {
    this.#isRough = false;
    this.#outages = [];
    this.slowdown = 1;
  }

  /** Performs an operation at once and without faults, as an operator's tool would. It reads `from`. */
  perform(operation: StoreOperation, from = this.objects): StoreResult {
    switch (operation.kind) {
      case "put": {
        const bytes = freeze(concat(operation.parts));
        const hash = new Digest();
        hash.mixBytes(bytes);
        const name = operation.prefix + hash.toString();
        for (const each of [this.objects, this.versions])
          each.set(name, { bytes, writtenMs: this.nowMs });
        this.#originals.delete(name);
        return { kind: "stored", name, keyId: "" };
      }
      case "get": {
        const { name, position, length } = operation;
        const bytes = from.get(name)?.bytes.slice(position, position + length);
        if (bytes !== undefined) return { kind: "read", bytes: freeze(bytes) };
        return { kind: "failed", reason: "missing", what: `${SIM_STORE_ADDRESS} has no ${name}` };
      }
      case "list":
        return this.#list(operation.prefix, operation.token ?? "");
      case "delete":
        this.#originals.delete(operation.name);
        this.objects.delete(operation.name);
        return { kind: "deleted" };
    }
  }

  #list(prefix: string, after: string): StoreResult {
    const rest = [...this.objects].filter(([name]) => name.startsWith(prefix) && name > after);
    rest.sort(([a], [b]) => (a < b ? -1 : 1));
    const objects = rest
      .slice(0, PAGE_OBJECTS)
      .map(([name, { bytes, writtenMs }]) => ({ name, bytes: bytes.length, writtenMs }));
    const next = rest.length > PAGE_OBJECTS ? (objects.at(-1)?.name ?? null) : null;
    return { kind: "listed", objects, next };
  }

  #submit(by: NodeId, operation: StoreOperation, answer: (result: StoreResult) => void): void {
    const timeline = this.#timeline;
    const { timeoutMs, lateMsMax, ...rates } = this.#profile;
    const deadline = timeline.now + timeoutMs * 1000;
    const fail = (at: number, what: string) =>
      timeline.at(at, () => answer({ kind: "failed", reason: "unavailable", what }));
    const apply = (): StoreResult => {
      const result = this.perform(operation);
      this.witness(by, operation, result);
      return result;
    };
    const arrivesAt = timeline.now + this.#drawDelay();
    const returnsAt = arrivesAt + this.#drawDelay();
    const changes = operation.kind === "put" || operation.kind === "delete";
    if (this.isAwayFor(by) || this.#strikes(rates.refusedPerMille)) {
      // A store that is away refuses connections, or is silent.
      const isSilent = this.#prng.chance(1, 3);
      fail(isSilent ? deadline : Math.min(returnsAt, deadline), "the store cannot be reached");
    } else if (changes && this.#strikes(rates.latePerMille)) {
      fail(deadline, "timed out");
      timeline.at(deadline + this.#prng.between(1, lateMsMax * 1000), apply);
    } else if (returnsAt > deadline || this.#strikes(rates.lostAnswerPerMille)) {
      fail(deadline, "timed out");
      timeline.at(arrivesAt, apply);
    } else {
      timeline.at(arrivesAt, () => {
        const result = this.#maybeShort(apply());
        timeline.at(returnsAt, () => answer(result));
      });
    }
  }

  #maybeShort(result: StoreResult): StoreResult {
    if (result.kind !== "read" || result.bytes.length === 0) return result;
    if (!this.#strikes(this.#profile.shortReadPerMille)) return result;
    const bytes = result.bytes.subarray(0, this.#prng.below(result.bytes.length));
    return { kind: "read", bytes: freeze(bytes) };
  }

  /** One way. */
  #drawDelay(): number {
    return 1 + drawExponential(this.#prng, (this.#profile.meanMicros * this.slowdown) / 2);
  }

  #strikes(perMille: number): boolean {
    return this.#isRough && perMille > 0 && this.#prng.chance(perMille, 1000);
  }
}
