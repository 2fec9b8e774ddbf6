// The leader deletes dead objects after their grace. A round begins with a claim: a nonce is committed
// and then written to the store. The listing of the claims gives the store's clock, and shows whether
// a copy of this cluster is alive, which may still need the objects.

import { encodeUtf8 } from "../../base/encoding/utf8.ts";
import { type Instant, NEVER } from "../../base/ids.ts";
import { writerOf } from "../../entries/offload.ts";
import type { ListedObject } from "../../ports/object-store.ts";
import type { OffloadTable } from "../../state/offload.ts";
import type { ObjectRow } from "../../state/offload-checkpoint.ts";
import type { Retention } from "../duties/retention.ts";
import { nextCheck } from "../duties/topic-retention.ts";
import type { Steps } from "./steps.ts";
import { Problem, type Task } from "./task.ts";

const ROUNDS_IN_GRACE = 8;
/** The claim of another cluster counts for the grace, and at least for this time. */
const CLAIM_MS_MIN = 8000;
const DELETIONS_MAX = 1000;

interface Claim {
  /** Of the names of all claims. */
  readonly folder: string;
  readonly nonce: string;
  readonly round: number;
}

export class ObjectSweep {
  readonly #steps: Steps;
  readonly #retention: Pick<Retention, "mayUseAge">;
  /** A round that failed keeps its claim, so that an outage does not push known claims out. */
  #claim: Claim | null = null;
  #isForked = false;

  constructor(steps: Steps, retention: Pick<Retention, "mayUseAge">) {
    this.#steps = steps;
    this.#retention = retention;
  }

  /** Whether the last round has found another cluster with the same writer. */
  get isForked(): boolean {
    return this.#isForked;
  }

  get #table(): OffloadTable {
    return this.#steps.context.replica.state.topics.offload;
  }

  get #keepMs(): number {
    const { settings } = this.#steps.context.replica.state;
    return Math.max(settings.committed["offload-keep-ms"], settings.latest["offload-keep-ms"]);
  }

  reset(): void {
    this.#claim = null;
    this.#isForked = false;
  }

  *round(): Task<Instant> {
    const steps = this.#steps;
    if (this.#table.topics.length === 0 && this.#table.dead.length === 0) return NEVER;
    const claim = yield* this.#commitClaim();
    const storeMs = yield* this.#writeClaim(claim);
    this.#claim = null;
    const due = this.#isForked ? [] : this.#dueAt(storeMs);
    const own = due.filter(({ name }) => claim.folder.startsWith(`${writerOf(name)}/`));
    for (const { name } of own) yield* steps.perform({ kind: "delete", name });
    if (due.length > 0 || this.#table.dead.some((group) => group.storeMs === null))
      yield* steps.commit({ kind: "swept", round: claim.round, storeMs, deletedCount: due.length });
    const now = steps.context.now();
    return due.length === DELETIONS_MAX ? now : nextCheck(now, this.#keepMs / ROUNDS_IN_GRACE);
  }

  *#commitClaim(): Task<Claim> {
    const folder = `${this.#steps.writer}/claims/`;
    if (this.#claim?.folder === folder) return this.#claim;
    const nonce = this.#steps.nonce();
    yield* this.#steps.commit({ kind: "claimed", nonce });
    this.#claim = { folder, nonce, round: this.#table.use.round };
    return this.#claim;
  }

  /** Looks at the other claims, removes those that are done, and returns the store's time. */
  *#writeClaim({ folder, nonce }: Claim): Task<number> {
    const steps = this.#steps;
    const parts = [encodeUtf8(nonce)];
    const { name } = yield* steps.perform({ kind: "put", prefix: `${folder}${nonce}-`, parts });
    const claims: ListedObject[] = [];
    let token: string | null = null;
    do {
      const page: Listed = yield* steps.perform({ kind: "list", prefix: folder, token });
      claims.push(...page.objects);
      token = page.next;
    } while (token !== null);
    const storeMs = claims.find((claim) => claim.name === name)?.writtenMs;
    if (storeMs === undefined) throw new Problem(`the object store does not list ${name}`);
    const known = this.#table.use.claims.map((each) => `${folder}${each}-`);
    const since = storeMs - Math.max(this.#keepMs, CLAIM_MS_MIN);
    const isAlive = (claim: ListedObject) =>
      claim.writtenMs > since && !known.some((prefix) => claim.name.startsWith(prefix));
    this.#noteFork(claims.some(isAlive));
    for (const claim of claims) {
      if (claim.name !== name && !isAlive(claim))
        yield* steps.perform({ kind: "delete", name: claim.name });
    }
    return Math.floor(storeMs);
  }

  #noteFork(isForked: boolean): void {
    if (isForked && !this.#isForked)
      this.#steps.context.output.notice("warn", "offload-shared", { why: FORKED });
    this.#isForked = isForked;
  }

  /** The first dead objects whose grace has passed by both clocks. */
  #dueAt(storeMs: number): ObjectRow[] {
    const { clocks, now } = this.#steps.context;
    const keepMs = this.#keepMs;
    const due: ObjectRow[] = [];
    if (!this.#retention.mayUseAge(now(), keepMs)) return due;
    for (const group of this.#table.dead) {
      if (group.storeMs === null || storeMs - group.storeMs < keepMs) break;
      if (Math.abs(clocks.time(now()) - group.diedAt) < keepMs) break;
      if (due.push(...group.objects.slice(0, DELETIONS_MAX - due.length)) === DELETIONS_MAX) break;
    }
    return due;
  }
}

interface Listed {
  readonly objects: readonly ListedObject[];
  readonly next: string | null;
}

export const FORKED =
  "another cluster writes under the same name, probably one that was started from copies of " +
  "these disks; no object is deleted until the copy stops, or runs `cairn offload adopt --copy`";
