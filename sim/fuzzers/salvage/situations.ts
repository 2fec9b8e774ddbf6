// The situations that runs of the salvage fuzzer have to reach, or they would prove little.

export const FILE_KINDS = [
  ...(["store", "index", "seal", "topics", "catalogue", "checkpoint", "manifest"] as const),
  ...(["hard-state", "archive", "table", "archive manifest"] as const),
] as const;
export const HARMS = ["flipped", "zeroed", "unreadable", "cut short", "deleted"] as const;

export const SITUATIONS = [
  ...FILE_KINDS,
  ...HARMS,
  "a node starts without a salvage",
  "a salvaged log is salvaged again",
  "a pack is damaged",
  "a record is lost",
  "default ends early",
  "an abort list is lost",
  "an entry after the checkpoint is lost",
  "the end looks torn",
  "a backup supplies a record",
  "a transaction is open at the stop",
  "a committed transaction is hidden",
  "a deleted key stays deleted",
  "a lost batch is stored again",
  "an intact batch is repeated",
] as const;

export type SalvageSituation = (typeof SITUATIONS)[number];
