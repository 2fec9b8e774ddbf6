// What the files of this folder use of the log.

import type { Archive } from "../archive/archive.ts";
import type { LogContext } from "../context.ts";
import type { Catalogue } from "../format/catalogue.ts";
import type { Headroom } from "../headroom.ts";
import type { IncomingCheckpoint } from "../incoming-checkpoint.ts";
import type { Refill } from "../repair/refill.ts";

export interface MaintenanceParts extends Omit<LogContext, "lifecycle" | "resident"> {
  readonly archive: Archive;
  readonly catalogue: Pick<Catalogue, "update">;
  readonly headroom: Headroom;
  readonly incoming: Pick<IncomingCheckpoint, "claim" | "handOver">;
  readonly refill: Pick<Refill, "trim" | "giveUp">;
}
