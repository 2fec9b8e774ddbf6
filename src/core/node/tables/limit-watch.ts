// The leader logs when a limit of the state comes near, with its largest users and the remedy. It does
// so once, and again only after the use has fallen or the trouble has grown.

import { assertOnlyLive } from "../../base/assert.ts";
import { after, type Instant, millis } from "../../base/ids.ts";
import { IdleRows } from "../../state/idle-rows.ts";
import {
  describeLargest,
  LIMIT_NAMES,
  type LimitUsage,
  largestUsers,
  limitOf,
  NEAR_SHARE,
  usageOf,
} from "../../state/limits.ts";
import { TABLE_NAMES, weighTable, weighTables } from "../../state/table-bytes.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";

const FAR = 0.7;
/** Counting the idle rows of a table takes milliseconds, so it is not done more often. */
const COUNT_EVERY = millis(30_000);

const EFFECTS = [
  "when it is reached, the longest idle ones are forgotten early",
  "when it is reached, new ones are refused",
];
const SNAPSHOT = "snapshot-bytes";
const TABLES = "table-bytes";

export class LimitWatch implements Duty {
  readonly #context: NodeContext;
  readonly #tableBytesMax: () => number;
  /** The limits that are near: which effect was logged, and when to count again. */
  readonly #near = new Map<string, { readonly effect: number; readonly countAt: Instant }>();

  constructor(context: NodeContext, tableBytesMax: () => number) {
    this.#context = context;
    this.#tableBytesMax = tableBytesMax;
  }

  /** All limits, as far as this node knows. */
  measure(now: Instant): LimitUsage[] {
    const { replica, clocks } = this.#context;
    return [
      ...LIMIT_NAMES.map((name) =>
        usageOf(replica.state, name, clocks.time(now), this.#tableBytesMax()),
      ),
      ...(this.#tableBytesMax() === Infinity ? [] : [this.#measureTables(now)]),
      this.#measureSnapshot(),
    ];
  }

  #measureTables(now: Instant): LimitUsage {
    const { replica, clocks } = this.#context;
    const size = weighTables(replica.state);
    let inUse = size;
    new IdleRows(replica.state, clocks.time(now)).replaceable(false, (_, bytes) => {
      inUse -= bytes;
      return true;
    });
    return { name: TABLES, size, inUse, max: this.#tableBytesMax() };
  }

  #measureSnapshot(): LimitUsage {
    const { replica, options } = this.#context;
    const size = replica.checkpoints.bytes;
    return { name: SNAPSHOT, size, inUse: size, max: options.snapshotBytesMax };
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
      if (!this.#isDue(now, name, limit.size(state) / limit.max(state, this.#tableBytesMax())))
        continue;
      const usage = usageOf(state, name, clocks.time(now), this.#tableBytesMax());
      this.#report(now, usage, () => largestUsers(state, name), limit.remedy);
    }
    if (this.#isDue(now, TABLES, weighTables(state) / this.#tableBytesMax())) {
      const largest = () =>
        describeLargest(TABLE_NAMES.map((name) => [name, weighTable(state, name)]));
      const remedy =
        "delete unused topics or groups, or give every voter more memory (memory-bytes)";
      this.#report(now, this.#measureTables(now), largest, remedy);
    }
    if (!this.#isDue(now, SNAPSHOT, checkpoints.bytes / options.snapshotBytesMax)) return;
    const user = replica.hasMachine ? "the embedded state machine" : "the cluster's tables";
    const remedy = "make it smaller: a member that is far behind cannot get a larger snapshot";
    this.#report(now, this.#measureSnapshot(), () => user, remedy);
  }

  #isDue(now: Instant, name: string, share: number): boolean {
    if (share < FAR) this.#near.delete(name);
    return share >= NEAR_SHARE && now >= (this.#near.get(name)?.countAt ?? now);
  }

  #report(now: Instant, usage: LimitUsage, users: () => string, remedy: string): void {
    const { name, size, inUse, max } = usage;
    const logged = this.#near.get(name)?.effect ?? -1;
    const effect = inUse >= (logged === 1 ? FAR : NEAR_SHARE) * max ? 1 : 0;
    this.#near.set(name, { effect, countAt: after(now, COUNT_EVERY) });
    // Idempotency keys stay while there is free space, so a table full of spare ones needs no warning.
    if (effect <= logged || (effect === 0 && name === "idempotency-keys")) return;
    const facts = { limit: name, size, inUse, max, effect: EFFECTS[effect] ?? "" };
    this.#context.output.notice("warn", "limit-near", { ...facts, largest: users(), remedy });
  }

  checkBounds(): void {
    const names = [...LIMIT_NAMES, TABLES, SNAPSHOT];
    assertOnlyLive("limits", this.#near.keys(), (name) => names.includes(name));
  }
}
