// Sizes of the pieces in which a node reads, writes, caches and queues. They change how many steps its
// work takes, and never the result or a format. The simulator makes them small, so that its short
// logs need many steps, too. Each default is a constant in the file that uses it.

export const LOG_SIZE_NAMES = [
  // Bytes of a store that a scan or a copy reads at once: a multiple of 8, and at least a sector.
  "scanChunkBytes",
  // checkpoint-files.ts: the first read, which includes the header, and each later one.
  "checkpointFirstBytes",
  "checkpointPieceBytes",
  // src/core/node/replica/checkpoints.ts
  "largeCheckpointBytes",
  "restEntriesMax",
  // reader.ts and range-reader.ts
  "readsInFlightMax",
  "logReadsWaitingMax",
  "readBytesMax",
  "probeBytes",
  // rows.ts and partition-reader.ts
  "gapBytes",
  "frameBytesMax",
  "spanBytesMax",
  "spanSegmentsMax",
  // Of sealed-index.ts and partition-reader.ts.
  "hintsMax",
  // sealed-index.ts and caches.ts
  "blockSlots",
  "largeEntryBytes",
  "blocksMax",
  // archive/table.ts. A table is a cache, so one with blocks of another size is rebuilt.
  "tableBlockSlots",
  // archive/file-writer.ts and merge-plan.ts
  "runsUnsyncedMax",
  "urgentPassBytes",
  // packs/packer.ts, and src/core/node/compaction/archiving.ts
  "packedFramesMin",
  "coldRounds",
  // packs/pack-plan.ts
  "packPassBytes",
  // writer.ts
  "groupBytesMax",
  "largeGroupBytes",
  // resident-tail.ts
  "slackMin",
  "entryOverheadBytes",
  // pace.ts
  "stepWork",
  // catalogue.ts and scrub.ts
  "surplusSealsMax",
  "filesAtOnce",
  // src/core/node/machine/applier.ts and digests.ts
  "applyBytesMax",
  "digestReadBytes",
  // src/core/node/repair
  "digestsMax",
  "disputesMax",
  "servedMax",
  // src/core/node/compaction/compaction.ts, compaction-pass.ts and latest-records.ts
  "compactReadBytes",
  "compactRecordsMin",
  "keysBytesMax",
  "blockRecords",
  // src/core/node/transactions/abort-lists.ts
  "abortedRangesMax",
  "listRangesMax",
  // src/core/offload and src/core/node/offload
  "objectBlockBytes",
  "objectCacheBytes",
  "objectBytesMin",
  "objectBytesMax",
  "objectLoadsMax",
  "objectBlockEntries",
  "objectAheadBytesMax",
  "objectReadersMax",
  "directoriesMax",
  "probesAtOnce",
  "trimsAtOnce",
  "deletionsMax",
  "refusalsMax",
  // src/core/node/tables/expiry.ts and transactions.ts
  "expiredRowsMax",
  "markersMax",
  // src/core/node/requests/fetches.ts and replica/outcomes.ts
  "fetchReadsMax",
  "sideBySideMax",
  "cachedRangesMax",
  // src/core/node/requests/forwarding.ts and membership/changes.ts
  "forwardedMax",
  "changesWaitingMax",
  // src/core/groups/groups.ts
  "groupWeightMax",
  // src/api/service/slices.ts
  "sliceItemsMax",
] as const;

/** A size that is absent has its default. */
export type LogSizes = { readonly [Name in (typeof LOG_SIZE_NAMES)[number]]?: number | undefined };
