// What exists for the whole life of a node, and is shared by its parts.

import type { Instant } from "../base/ids.ts";
import type { Prng } from "../base/prng.ts";
import type { Packing } from "../ports/packing.ts";
import type { Clocks } from "./clocks.ts";
import type { Duties } from "./duty.ts";
import type { ProposalGate } from "./gate.ts";
import type { Lifecycle } from "./lifecycle.ts";
import type { OutputDraft } from "./output.ts";
import type { NodeOptions } from "./protocol.ts";
import type { Replica } from "./replica.ts";
import type { Store } from "./store.ts";

export interface NodeContext {
  readonly options: NodeOptions;
  readonly prng: Prng;
  readonly packing: Packing;
  /** Distinguishes this process from earlier ones with the same directory. */
  readonly start: number;
  readonly replica: Replica;
  readonly gate: ProposalGate;
  readonly store: Store;
  readonly clocks: Clocks;
  readonly duties: Duties;
  readonly lifecycle: Lifecycle;
  readonly output: OutputDraft;
  /** The time of the present turn. */
  now(): Instant;
}
