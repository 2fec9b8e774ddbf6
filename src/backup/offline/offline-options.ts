// The options with which commands open a log on a real disk.

import { REAL_PACKING } from "../../adapters/packing.ts";
import type { Identity, LogOptions } from "../../core/log/protocol.ts";
import { optionsWith } from "./offline-log.ts";

export function offlineOptions(identity: Identity): LogOptions {
  return optionsWith(identity, REAL_PACKING);
}
