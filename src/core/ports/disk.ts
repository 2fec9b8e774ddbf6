// The node's data directory. src/core/base/disk.ts defines the operations and their guarantees. The
// adapter is src/adapters/disk/file-disk.ts; the simulator has sim/world/sim-disk.ts.

import type { DiskOperation, DiskResult } from "../base/disk.ts";
import type { OpId } from "../base/ids.ts";

export interface Disk {
  /** Each operation completes exactly once, and never inside this call. */
  submit(operation: DiskOperation): void;
  attach(inbox: DiskInbox): void;
  /** A problem that operators should know of, although the disk works. */
  readonly trouble?: string | null;
}

export interface DiskInbox {
  diskDone(opId: OpId, result: DiskResult): void;
}
