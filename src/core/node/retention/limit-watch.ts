// The leader logs when a limit of the state comes near, with its largest users and the remedy. It does
// so once, and again only after the use has fallen or the trouble has grown.

import { assertOnlyLive } from "../../base/assert.ts";
import { after, type Instant, millis } from "../../base/ids.ts";
import {
  LIMIT_NAMES,
  type LimitUsage,
  largestUsers,
  limitOf,
  usageOf,
} from "../../state/limits.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";

const NEAR = 0.8;
const FAR = 0.7;
/** Counting the idle rows of a table takes milliseconds, so it is not done more often. */
const COUNT_EVERY = millis(30_000);

const EFFECTS = [
  "when it is reached, the longest idle ones are forgotten early",
  "when it is reached, new ones are refused",
];
const SNAPSHOT = "snapshot-bytes";

/** All limits, as far as this node knows. */
export function limitsOf({ replica, clocks, options }: NodeContext, now: Instant): LimitUsage[] {
  const { bytes } = replica.checkpoints;
  return [
    ...LIMIT_NAMES.map((name) => usageOf(replica.state, name, clocks.time(now))),
    { name: SNAPSHOT, size: bytes, inUse: bytes, max: options.snapshotBytesMax },
  ];
}

export class LimitWatch implements Duty {
  readonly #context: NodeContext;
  /** The limits that are near: which effect was logged, and when to count again. */
  readonly #near = new Map<string, { readonly effect: number; readonly countAt: Instant }>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** New producers do not wake the duties, but expiry.ts does so every few seconds. */
  alarm(now: Instant): void {
    this.poll(now);
  }

  onControlEntry(): void {
    this.poll(this.#context.now());
  }

  poll(now: Instant): void {
    const { replica, clocks, options } = this.#context;
    const { state, raft, checkpoints } = replica;
    if (raft?.role !== "leader") return;
    for (const name of LIMIT_NAMES) {
      const limit = limitOf(name);
      if (!this.#isDue(now, name, limit.size(state) / limit.max(state))) continue;
      const usage = usageOf(state, name, clocks.time(now));
      this.#report(now, usage, () => largestUsers(state, name), limit.remedy);
    }
    const [size, max] = [checkpoints.bytes, options.snapshotBytesMax];
    if (!this.#isDue(now, SNAPSHOT, size / max)) return;
    const user = replica.hasMachine ? "the embedded state machine" : "the cluster's tables";
    const remedy = "make it smaller: a member that is far behind cannot get a larger snapshot";
    this.#report(now, { name: SNAPSHOT, size, inUse: size, max }, () => user, remedy);
  }

  #isDue(now: Instant, name: string, share: number): boolean {
    if (share < FAR) this.#near.delete(name);
    return share >= NEAR && now >= (this.#near.get(name)?.countAt ?? now);
  }

  #report(now: Instant, usage: LimitUsage, users: () => string, remedy: string): void {
    const { name, size, inUse, max } = usage;
    const logged = this.#near.get(name)?.effect ?? -1;
    const effect = inUse >= (logged === 1 ? FAR : NEAR) * max ? 1 : 0;
    this.#near.set(name, { effect, countAt: after(now, COUNT_EVERY) });
    // No key is forgotten early, so those whose windows have ended are no trouble.
    if (effect <= logged || (effect === 0 && name === "idempotency-keys")) return;
    const facts = { limit: name, size, inUse, max, effect: EFFECTS[effect] ?? "" };
    this.#context.output.notice("warn", "limit-near", { ...facts, largest: users(), remedy });
  }

  checkBounds(): void {
    const names = limitsOf(this.#context, this.#context.now()).map(({ name }): string => name);
    assertOnlyLive("limits", this.#near.keys(), (name) => names.includes(name));
  }
}
