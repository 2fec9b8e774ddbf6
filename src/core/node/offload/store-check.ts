// Compares this member's store and keys with what the log lists. Finding a listed object proves the
// store, because its name has a nonce. A member gets that proof before it uploads, confirms or
// deletes, and also in the background, so that a mistake shows before the member leads.

import { after, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import { writerOf } from "../../entries/offload.ts";
import { NO_STORE } from "../../entries/offload-settings.ts";
import type { OffloadTable } from "../../state/offload.ts";
import type { ObjectRow } from "../../state/offload-checkpoint.ts";
import type { Task } from "../task.ts";
import { listClaims, namesGrace } from "./claims.ts";
import { Problem } from "./problem.ts";
import type { ObjectTotals, StoreFault } from "./status.ts";
import { attempt, type OffloadSteps } from "./steps.ts";

interface Finding {
  readonly fault: StoreFault;
  readonly why: string;
}

/** One of this many objects or claims is enough, so that a lost one stops nothing. */
const PROBES_MAX = 4;
const CHECK_EVERY = millis(60_000);
/** The pause between checks while something is wrong, in election timeouts. */
const RECHECK_TIMEOUTS = 16;

export const NEEDS_KEY = "the cluster encrypts its objects, but this node has no offload-key-file";

export class StoreCheck {
  readonly #steps: OffloadSteps;
  readonly #totals: ObjectTotals;
  readonly #findings: Record<"store" | "keys" | "voters", Finding | null> = {
    store: null,
    keys: null,
    voters: null,
  };
  #keyIds: readonly string[] | null = null;
  /** What the last search for a live object gave. */
  #found: boolean | Problem = false;

  constructor(steps: OffloadSteps, totals: ObjectTotals) {
    this.#steps = steps;
    this.#totals = totals;
  }

  /** Null if nothing is known to be wrong. */
  get finding(): Finding | null {
    const { store, keys, voters } = this.#findings;
    return store ?? keys ?? voters;
  }

  /** As the port has last answered them; null before that. */
  get keyIds(): readonly string[] | null {
    return this.#keyIds;
  }

  /** False also if the last check had no object to look for. */
  get hasFoundObject(): boolean {
    return this.#found === true;
  }

  /** The key of the newest object, expired or not: empty if it has none, null without objects. */
  get newestKeyId(): string | null {
    const { topics, dead } = this.#table;
    return newestOf([...topics, ...dead])[0]?.keyId ?? null;
  }

  get #table(): OffloadTable {
    return this.#steps.context.replica.state.topics.offload;
  }

  get #counted() {
    return this.#totals.of(this.#steps.context.replica.state, this.#steps.writer);
  }

  /** The check in the background. It throws only for an outage. */
  *round(): Task<Instant> {
    const { options, now } = this.#steps.context;
    const problems = [yield* attempt(this.proveKeys()), yield* attempt(this.proveStore())];
    if (this.finding !== null)
      return after(now(), (RECHECK_TIMEOUTS * options.electionTimeoutMax) as Micros);
    if (options.offloadTo === undefined) return NEVER;
    for (const problem of [...problems, this.#found]) if (problem instanceof Problem) throw problem;
    return after(now(), CHECK_EVERY);
  }

  /** Throws unless this member may write or confirm an object. Returns the ids of its keys. */
  *prove(): Task<readonly string[]> {
    const keyIds = yield* this.proveKeys();
    yield* this.proveStore();
    return keyIds;
  }

  /**
   * The lack of an older key is reported, but stops no upload: that key may be lost for good. Expired
   * objects count until they are deleted, because backups refer to them.
   */
  *proveKeys(): Task<readonly string[]> {
    this.#needStore();
    const { keyIds } = yield* this.#steps.perform({ kind: "keys" });
    this.#keyIds = keyIds;
    const { topics } = this.#table;
    const lacking = this.#counted.keyIds.filter((id) => !keyIds.includes(id));
    const isKeyless = keyIds.length === 0 && Boolean(this.newestKeyId);
    const why = isKeyless
      ? NEEDS_KEY
      : `offload-key-file lacks keys that offloaded objects need: ${lacking.join(", ")}`;
    this.#note("keys", isKeyless || lacking.length > 0 ? { fault: "missing-key", why } : null);
    if (isKeyless || lacking.includes(newestOf(topics)[0]?.keyId ?? "")) throw new Problem(why);
    return keyIds;
  }

  /** Whether a voter has refused this leader's objects because they would not be encrypted. */
  notePlaintextRefused(isRefused: boolean): void {
    this.#note("voters", isRefused ? { fault: "missing-key", why: NEEDS_KEY } : null);
  }

  /** Only a leader is refused. The node still lacks its key, so nothing is logged as corrected. */
  forgetRefusal(): void {
    this.#findings.voters = null;
  }

  /** Throws unless this is the store of the live objects. While there are none, any store passes. */
  *proveStore(): Task<void> {
    this.#needStore();
    const steps = this.#steps;
    const newest = newestOf(this.#table.topics);
    const found = newest.length === 0 || (yield* this.#findAny(newest));
    this.#found = newest.length > 0 && found;
    if (found === true) return this.#note("store", null);
    const isLive = (row: ObjectRow) =>
      this.#table.topics.some(({ objects }) => objects.includes(row));
    if (!isLive(newest[0] as ObjectRow)) return yield* this.proveStore();
    const why =
      `${steps.context.options.offloadTo} lacks the newest offloaded objects, such as ` +
      `${newest[0]?.name}: offload-to is wrong, its volume is not mounted, or they are lost`;
    if (found === false) this.#note("store", { fault: "missing-objects", why });
    else {
      // An archived object cannot be read, but the store still lists it.
      const prefix = (newest[0] as ObjectRow).name;
      if ((yield* steps.perform({ kind: "list", prefix, token: null })).objects.length > 0) return;
    }
    // A recent claim shows that this is the right store and has lost the objects, so the work goes on.
    // OLD DATA 0.2: it wrote claims without checking the store, so those do not count.
    const claims = yield* listClaims(steps, steps.writer);
    const recent = this.#table.use.claims.slice(-PROBES_MAX).filter(namesGrace);
    if (!claims.some(({ nonce }) => recent.includes(nonce))) throw found || new Problem(why);
  }

  /** Deleting succeeds in any store, and the log would then forget objects that still exist. */
  *proveForDeletion(): Task<void> {
    const steps = this.#steps;
    const hadLive = this.#table.topics.length > 0;
    yield* this.proveStore();
    if (hadLive && this.#table.topics.length > 0) return;
    const own = newestOf(this.#table.dead).filter(({ name }) => writerOf(name) === steps.writer);
    // An interrupted round may have deleted all of them, but it has left its claim.
    if (own.length === 0 || (yield* listClaims(steps, steps.writer)).length > 0) return;
    const found = yield* this.#findAny(own);
    const why = `${steps.context.options.offloadTo} has nothing of this cluster: check offload-to`;
    if (found !== true) throw found || new Problem(why);
  }

  /** A corrupt object is found, too. Returns a problem if the store does not tell. */
  *#findAny(objects: readonly ObjectRow[]): Task<boolean | Problem> {
    let outage: Problem | null = null;
    for (const { name, keyId } of objects) {
      const result = yield* this.#steps.submit({
        kind: "get",
        name,
        keyId,
        position: 0,
        length: 1,
      });
      if (result.kind !== "failed") return true;
      if (result.reason === "unavailable")
        outage = new Problem(`the object store failed: ${result.what}`);
      else if (result.reason !== "missing") return true;
    }
    return outage ?? false;
  }

  #needStore(): void {
    if (this.#steps.context.options.offloadTo !== undefined) return;
    const why = `topics offload, but ${NO_STORE}`;
    this.#note("store", this.#counted.needsStore ? { fault: "no-store", why } : null);
    throw new Problem(why);
  }

  #note(subject: "store" | "keys" | "voters", found: Finding | null): void {
    const { output } = this.#steps.context;
    const before = this.finding;
    this.#findings[subject] = found;
    const { finding } = this;
    if (finding?.fault === before?.fault) return;
    if (finding === null) output.notice("info", "offload-store-right", {});
    else output.notice("error", "offload-store-wrong", { reason: finding.fault, why: finding.why });
  }
}

/** Newest first. */
function newestOf(groups: readonly { readonly objects: readonly ObjectRow[] }[]): ObjectRow[] {
  const last = groups.flatMap(({ objects }) => objects.slice(-PROBES_MAX));
  return last.sort((a, b) => b.index - a.index).slice(0, PROBES_MAX);
}
