// The leader deletes dead objects after their grace. A round begins with a claim: a nonce is committed
// and then written to the store. The listing of the claims gives the store's clock, and shows whether
// a copy of this cluster is alive, which may still need the objects.

import { assert, assertAtMost } from "../../base/assert.ts";
import { encodeUtf8 } from "../../base/encoding/utf8.ts";
import { after, type Instant, millis, NEVER } from "../../base/ids.ts";
import { writerOf } from "../../entries/offload.ts";
import type { OffloadTable } from "../../state/offload.ts";
import type { Retention } from "../retention/retention.ts";
import { nextCheck } from "../retention/topic-retention.ts";
import { isMarkedAsCopy } from "../settings/copy-mark.ts";
import type { Task } from "../task.ts";
import { claimsFolderOf, graceOf, type ListedClaim, listClaims, nonceOf } from "./claims.ts";
import { Problem } from "./problem.ts";
import { attempt, type OffloadSteps } from "./steps.ts";
import type { StoreCheck } from "./store-check.ts";

const ROUNDS_IN_GRACE = 8;
/** The claim of another process counts for at least this time. */
const CLAIM_MS_MIN = 8000;
/** A round looks at this many objects. */
const DELETIONS_MAX = 1000;
/** A round ends after this many failed deletions. The next one goes on behind them. */
const REFUSALS_MAX = 8;

interface Claim {
  readonly writer: string;
  readonly nonce: string;
  readonly round: number;
  /** When a new nonce is due; NEVER until this one is in the store. */
  renewAt: Instant;
}

export class ObjectSweep {
  readonly #steps: OffloadSteps;
  readonly #check: StoreCheck;
  readonly #retention: Pick<Retention, "ageLimitOf">;
  /** A round that failed keeps its claim, so that an outage does not push known claims out. */
  #claim: Claim | null = null;
  /** The nonces of this process that may be in the store. */
  readonly #own = new Set<string>();
  /** The grace of another process, which may run on the disks that these are copies of. */
  #inherited = { nonce: "", graceMs: 0, until: 0 as Instant };
  #rival: ListedClaim | null = null;
  /** The log forgets objects in order, so these wait behind one that could not be deleted. */
  readonly #deleted = new Set<string>();
  /** The deletions that have failed in this pass over the due objects. */
  readonly #refused = new Map<string, Problem>();
  /** The first object that was left when the last pass ended. */
  #wasStuckAt: string | null = null;

  constructor(steps: OffloadSteps, check: StoreCheck, retention: Pick<Retention, "ageLimitOf">) {
    this.#steps = steps;
    this.#check = check;
    this.#retention = retention;
  }

  /** Null unless the last round has found another cluster with the same writer. */
  get fork(): string | null {
    if (this.#rival === null || writerOf(this.#rival.name) !== this.#steps.writer) return null;
    return (
      "another cluster writes under the same name, probably one that was started from copies of " +
      `these disks; no object is deleted until its claim ${this.#rival.name} has expired; ` +
      "stop the copy, or run `cairn offload adopt --copy` on the copy"
    );
  }

  /**
   * Whether the log marks the cluster as a copy. Setting the mark counts at once, and clearing it only
   * once committed.
   */
  get isCopy(): boolean {
    const { settings, committed } = this.#steps.context.replica.state;
    return [settings.changesAt(), settings.changesAt(committed.index)].some(isMarkedAsCopy);
  }

  get #table(): OffloadTable {
    return this.#steps.context.replica.state.topics.offload;
  }

  get #deletionsMax(): number {
    return this.#steps.context.options.logSizes?.deletionsMax ?? DELETIONS_MAX;
  }

  get #refusalsMax(): number {
    return this.#steps.context.options.logSizes?.refusalsMax ?? REFUSALS_MAX;
  }

  get #keepMs(): number {
    const { settings } = this.#steps.context.replica.state;
    return Math.max(settings.committed["offload-keep-ms"], settings.latest["offload-keep-ms"]);
  }

  reset(): void {
    this.#claim = null;
    this.#rival = null;
    this.#deleted.clear();
    this.#refused.clear();
  }

  *round(): Task<Instant> {
    const steps = this.#steps;
    const { now } = steps.context;
    if (this.#table.topics.length === 0 && this.#table.dead.length === 0) return NEVER;
    yield* this.#check.proveForDeletion();
    // Before the listing: only a listing after the end of the wait shows that no original is alive.
    const inheritedMs = this.#inherit();
    const claim = yield* this.#commitClaim(Math.max(this.#keepMs, inheritedMs));
    const { storeMs, expired } = yield* this.#writeClaim(claim);
    const leastMs = inheritedMs > 0 ? Math.max(inheritedMs, CLAIM_MS_MIN) : 0;
    const due = this.#rival === null && !this.isCopy ? this.#dueAt(storeMs, leastMs) : [];
    const problem = yield* this.#delete(due, claim);
    yield* this.#forget(due, claim, storeMs);
    yield* this.#deleteClaims(expired);
    if (problem !== null) throw problem;
    this.#claim = null;
    const isBehind = due.length === this.#deletionsMax || now() >= claim.renewAt;
    return isBehind && due.length > 0 ? now() : renewalAfter(now(), this.#keepMs);
  }

  /**
   * The log of a copy knows the original's claims up to the snapshot, and the next one may come an
   * hour later. So the last claim's grace holds for two of its renewals. Returns it, or 0 after that.
   */
  #inherit(): number {
    const now = this.#steps.context.now();
    const nonce = this.#table.use.claims.at(-1);
    if (nonce !== undefined && nonce !== this.#inherited.nonce && !this.#own.has(nonce)) {
      const graceMs = graceOf(nonce);
      const renewed = renewalAfter(renewalAfter(now, graceMs), graceMs);
      const until = Math.max(renewed, after(now, millis(CLAIM_MS_MIN))) as Instant;
      this.#inherited = { nonce, graceMs, until };
    }
    return now < this.#inherited.until ? this.#inherited.graceMs : 0;
  }

  *#commitClaim(graceMs: number): Task<Claim> {
    const steps = this.#steps;
    const [{ writer }, last] = [steps, this.#claim];
    const isSame = last?.writer === writer && graceOf(last.nonce) === graceMs;
    if (isSame && steps.context.now() < last.renewAt) return last;
    const nonce = nonceOf(steps.nonce(), graceMs);
    yield* steps.commit({ kind: "claimed", nonce });
    this.#own.add(nonce);
    this.#claim = { writer, nonce, round: this.#table.use.round, renewAt: NEVER };
    return this.#claim;
  }

  /** Looks for a rival. Returns the store's time, and the claims that no longer count. */
  *#writeClaim(claim: Claim): Task<{ storeMs: number; expired: ListedClaim[] }> {
    const steps = this.#steps;
    const { writer, nonce } = claim;
    const prefix = `${claimsFolderOf(writer)}${nonce}-`;
    const { name } = yield* steps.perform({ kind: "put", prefix, parts: [encodeUtf8(nonce)] });
    if (claim.renewAt === NEVER) claim.renewAt = renewalAfter(steps.context.now(), this.#keepMs);
    const claims = yield* listClaims(steps, writer);
    const storeMs = claims.find((each) => each.name === name)?.writtenMs;
    if (storeMs === undefined) throw new Problem(`the object store does not list ${name}`);
    const isRival = (other: ListedClaim): boolean => {
      if (this.#own.has(other.nonce) || this.#table.use.claims.includes(other.nonce)) return false;
      return storeMs - other.writtenMs < Math.max(graceOf(other.nonce), this.#keepMs, CLAIM_MS_MIN);
    };
    const wasForked = this.fork !== null;
    this.#rival = claims.find(isRival) ?? null;
    if (this.fork !== null && !wasForked)
      steps.context.output.notice("warn", "offload-shared", { why: this.fork });
    const expired = claims.filter((each) => each.nonce !== nonce && !isRival(each));
    return { storeMs: Math.floor(storeMs), expired };
  }

  *#deleteClaims(claims: readonly ListedClaim[]): Task<void> {
    const problems: Problem[] = [];
    for (const { name, nonce } of claims.toSorted((a, b) => a.writtenMs - b.writtenMs)) {
      const problem = yield* attempt(this.#steps.perform({ kind: "delete", name }));
      if (problem === null) this.#own.delete(nonce);
      else if (problems.push(problem) === this.#refusalsMax) break;
    }
    if (problems.length > 0) throw problems[0];
  }

  /** The names of the first dead objects whose grace has passed by both clocks. */
  #dueAt(storeMs: number, leastMs: number): string[] {
    const { clocks, now } = this.#steps.context;
    const keepMs = Math.max(this.#keepMs, leastMs);
    const due: string[] = [];
    const limitMs = this.#retention.ageLimitOf(now(), keepMs);
    if (limitMs === null) return due;
    for (const group of this.#table.dead) {
      if (group.storeMs === null || storeMs - group.storeMs < keepMs) break;
      if (Math.abs(clocks.time(now()) - group.diedAt) < limitMs) break;
      const names = group.objects.slice(0, this.#deletionsMax - due.length).map(({ name }) => name);
      if (due.push(...names) === this.#deletionsMax) break;
    }
    return due;
  }

  /** Goes on behind objects that the store refuses to delete, and returns one such refusal. */
  *#delete(due: readonly string[], claim: Claim): Task<Problem | null> {
    if (due.length === 0) return null;
    const steps = this.#steps;
    assert(this.#rival === null, "nothing is deleted while a copy is alive");
    assert(this.#table.use.claims.includes(claim.nonce), "a deletion follows a committed claim");
    assert(!this.#table.listsAny(new Set(due)), "no topic lists a dead object");
    const isUntried = (name: string) => !this.#deleted.has(name) && !this.#refused.has(name);
    if (!due.some(isUntried)) this.#refused.clear();
    const [keepMs, refusalsMax] = [this.#keepMs, this.#refused.size + this.#refusalsMax];
    for (const name of due.filter(isUntried)) {
      // The writer changes when a copy adopts the objects.
      const isOwn = writerOf(name) === claim.writer && claim.writer === steps.writer;
      const problem = isOwn ? yield* attempt(steps.perform({ kind: "delete", name })) : null;
      if (problem === null) this.#deleted.add(name);
      else this.#refused.set(name, problem);
      const isOutdated = this.#keepMs > keepMs || steps.context.now() >= claim.renewAt;
      if (isOutdated || this.#refused.size === refusalsMax) break;
    }
    const [problem = null] = this.#refused.values();
    return problem;
  }

  *#forget(due: readonly string[], { round }: Claim, storeMs: number): Task<void> {
    const left = due.filter((name) => !this.#deleted.has(name));
    // A few undeletable objects would keep all later ones out of the rounds, so they become orphans.
    const isStuck = due.length === this.#deletionsMax && this.#wasStuckAt === left[0];
    const isTried = left.length < due.length && left.every((name) => this.#refused.has(name));
    if (isTried) this.#wasStuckAt = left[0] ?? null;
    const gone =
      left.length === 0 || (isTried && isStuck)
        ? due
        : due.slice(0, due.indexOf(left[0] as string));
    const isUnstamped = this.#table.dead.some(
      (group) => group.storeMs === null && group.round <= round,
    );
    if (gone.length === 0 && !isUnstamped) return;
    yield* this.#steps.commit({ kind: "swept", round, storeMs, deletedCount: gone.length });
    for (const name of gone) {
      const why = this.#refused.get(name)?.message;
      if (why !== undefined)
        this.#steps.context.output.notice("warn", "object-left", { name, why });
      this.#refused.delete(name);
      this.#deleted.delete(name);
    }
  }

  checkBounds(): void {
    assertAtMost("deleted objects", this.#deleted, this.#deletionsMax);
    assertAtMost("refused deletions", this.#refused, this.#deletionsMax);
  }
}

function renewalAfter(now: Instant, graceMs: number): Instant {
  return nextCheck(now, graceMs / ROUNDS_IN_GRACE);
}
