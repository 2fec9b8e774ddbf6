// The object store of a run, as src/core/ports/object-store.ts describes it. All nodes share it, and it
// outlives them. Operations take a random time and overtake each other. With faults an answer is
// lost, a write or a deletion happens long after it was reported as failed, or a read is short.

import { concat, type FrozenBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type {
  ObjectStorePort,
  StoreInbox,
  StoreOperation,
  StoreResult,
} from "../../src/core/ports/object-store.ts";
import { Digest } from "../observe/digest.ts";
import type { StoreProfile } from "../plan/plan.ts";
import { drawExponential } from "./exponential.ts";
import { WALL_AT_START_MS } from "./sim-clock.ts";
import type { Timeline } from "./timeline.ts";

export const SIM_STORE_ADDRESS = "s3://sim";
/** The key of all members in a plan that encrypts. */
export const SIM_KEY_ID = "key";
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

/** Where a process differs from the right settings. */
export interface StoreSettings {
  /** A wrong path, which leads to a store of its own. */
  readonly path?: string;
  /** The member's key file. An object needs the id that it was written with; its bytes stay readable for checkers. */
  readonly keyIds?: readonly string[];
}

/** The process that uses the store. */
export interface StoreUser extends StoreSettings {
  readonly name: NodeId;
  /** The member runs in a copy of the cluster, of which the witness sees only the deletions. */
  readonly isOfCopy?: boolean;
  /** Runs `arrive` now, when a paused process resumes, or never if the process is gone. */
  deliver(arrive: () => void): void;
}

/** Called when an operation has taken effect, whether or not its sender learns of it. */
export type StoreWitness = (
  by: NodeId,
  operation: StoreOperation,
  result: StoreResult,
  isOfCopy?: boolean,
) => void;

export class SimStore {
  /** Faults may remove objects, or replace them with damaged ones. */
  readonly objects = new Map<string, SimObject>();
  /** Every object as it was written, as a bucket with versions keeps them. */
  readonly versions = new Map<string, SimObject>();
  /** The names of the objects that `damage` has changed. */
  readonly everDamaged = new Set<string>();
  /** The names of the objects that cannot be deleted. */
  isLocked: (name: string) => boolean = () => false;
  witness: StoreWitness = () => undefined;
  /** Is told of each answer, also of a failure. */
  answerWitness: StoreWitness = () => undefined;
  /** How many times longer each operation takes. */
  slowdown = 1;
  /** The names of the objects of which a read has failed or was short. */
  readonly everUnavailable = new Set<string>();
  /** How far the store's clock is ahead. */
  aheadMs = 0;
  readonly #timeline: Timeline;
  readonly #profile: StoreProfile;
  readonly #archived = new Set<string>();
  readonly #prng: Prng;
  /** What damaged objects were, until they are put back, written again or deleted. */
  readonly #originals = new Map<string, SimObject>();
  readonly #wrongPaths = new Map<string, SimStore>();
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
    const store = user.path === undefined ? this : this.at(user.path);
    return {
      attach: (given) => {
        inbox = given;
      },
      submit: ({ storeId, operation }) =>
        store.#submit(user, operation, (result) => {
          if (
            operation.kind === "get" &&
            (result.kind !== "read" || result.bytes.length < operation.length)
          )
            this.everUnavailable.add(operation.name);
          this.answerWitness(user.name, operation, result);
          user.deliver(() => inbox?.storeDone(storeId, result));
        }),
    };
  }

  /** The store at a wrong path. It has no witness. */
  at(path: string): SimStore {
    const store =
      this.#wrongPaths.get(path) ??
      new SimStore(this.#timeline, this.#profile, this.#prng.fork(path));
    this.#wrongPaths.set(path, store);
    return store;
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

  /** Refuses reads of one object until the returned function is called. */
  archive(name: string): () => void {
    this.#archived.add(name);
    return () => void this.#archived.delete(name);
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
      case "keys":
        return { kind: "keys", keyIds: [] };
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

  #submit(user: StoreUser, operation: StoreOperation, answer: (result: StoreResult) => void): void {
    const { keyIds = this.#profile.isEncrypted ? [SIM_KEY_ID] : [] } = user;
    const soon = (result: StoreResult) => this.#timeline.after(100, () => answer(result));
    const refuse = (what: string) => soon({ kind: "failed", reason: "unavailable", what });
    if (operation.kind === "keys") soon({ kind: "keys", keyIds });
    else if (operation.kind === "get" && !["", ...keyIds].includes(operation.keyId))
      refuse(`${operation.name} needs the key ${operation.keyId}`);
    else if (operation.kind === "delete" && this.isLocked(operation.name))
      refuse(`${operation.name} is locked`);
    else this.#send({ ...user, keyIds }, operation, answer);
  }

  #send(user: StoreUser, operation: StoreOperation, answer: (result: StoreResult) => void): void {
    const { name: by, isOfCopy, keyIds: [keyId = ""] = [] } = user;
    const timeline = this.#timeline;
    const { timeoutMs, lateMsMax, ...rates } = this.#profile;
    const deadline = timeline.now + timeoutMs * 1000;
    const fail = (at: number, what: string) =>
      timeline.at(at, () => answer({ kind: "failed", reason: "unavailable", what }));
    const apply = (): StoreResult => {
      const plain = this.perform(operation);
      const result = plain.kind === "stored" ? { ...plain, keyId } : plain;
      if (!isOfCopy || operation.kind === "delete") this.witness(by, operation, result, isOfCopy);
      return result;
    };
    const arrivesAt = timeline.now + this.#drawDelay();
    const returnsAt = arrivesAt + this.#drawDelay();
    const changes = operation.kind === "put" || operation.kind === "delete";
    if (this.isAwayFor(by) || this.#strikes(rates.refusedPerMille)) {
      // A store that is away refuses connections, or is silent.
      const isSilent = this.#prng.chance(1, 3);
      fail(isSilent ? deadline : Math.min(returnsAt, deadline), "the store cannot be reached");
    } else if (operation.kind === "get" && this.#archived.has(operation.name)) {
      fail(Math.min(returnsAt, deadline), "the object is archived");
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
