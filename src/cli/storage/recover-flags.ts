// The flags of `cairn recover`.

import type { ConfirmFlags } from "../../terminal/confirm.ts";
import type { BucketFlags } from "./bucket.ts";
import type { GapFlags } from "./offset-gaps.ts";

export interface RecoverFlags extends ConfirmFlags, BucketFlags, GapFlags {
  readonly into?: string;
  readonly inPlace?: boolean;
  readonly production?: boolean;
  readonly majorityLost?: boolean;
  readonly deleteOld?: boolean;
  /** Where a backup is that fills the gaps of a single node. */
  readonly backup?: string;
  readonly configFile?: string;
  /** Which part of a log with gaps, counted from 1. */
  readonly part?: string;
  readonly json?: boolean;
}
