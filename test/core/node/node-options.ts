// The options of whole nodes in tests, except names and addresses.

import { millis } from "../../../src/core/base/ids.ts";
import type { NodeOptions } from "../../../src/core/node/protocol.ts";

const MIB = 1024 * 1024;

export const SETTINGS: Omit<NodeOptions, "name" | "clusterId" | "address" | "members"> = {
  electionTimeoutMin: millis(150),
  electionTimeoutMax: millis(300),
  heartbeatInterval: millis(50),
  appendBytesMax: MIB,
  appendsInFlightMax: 8,
  uncommittedBytesMax: MIB,
  readsWaitingMax: 8,
  segmentBytesMax: MIB,
  indexEntriesMax: 1024,
  preallocateBytes: 0,
  cacheBytesMax: MIB,
  recordBytesMax: MIB,
  batchBytesMax: MIB,
  mailboxEventsMax: 64,
  turnEventsMax: 64,
  requestsWaitingMax: 8,
  producersMax: 8,
  snapshotBytesMax: MIB,
  redialMin: millis(50),
  redialMax: millis(500),
  retentionBytes: null,
  retentionMs: null,
  scrubBytesPerSecond: 0,
  scrubEvery: millis(1000),
  autoReplaceWiped: false,
};
