// Describes a log: its status for operators, and its memory for assertions and the fuzzer.

import { type LogIndex, NEVER, NO_INDEX } from "../base/ids.ts";
import { LOG_START } from "../entries/entry.ts";
import { storedBytesOf } from "./archive/manifest.ts";
import { archiveFile } from "./format/file-names.ts";
import type { LogMemory } from "./memory.ts";
import type { LogParts } from "./parts.ts";
import type { LogStatus } from "./protocol.ts";

const NEVER_SCRUBBED = { passes: 0, bytes: 0, baseIndex: 1 as LogIndex, position: 0 };

/** `parts` is null if the log was never open. */
export function statusOf(state: LogStatus["state"], parts: LogParts | null): LogStatus {
  const { start = LOG_START, end = LOG_START, lacksStart = false } = parts?.bounds ?? {};
  const { files = [], bytes = 0, copiedBytes = 0, origin = LOG_START } = parts?.archive ?? {};
  const savedBytes = files.reduce((sum, file) => sum + file.bytes - storedBytesOf(file), 0);
  const inArchive = parts?.archive.reader.damage ?? [];
  const inLog = parts?.corruptEntries.list ?? [];
  return {
    state,
    room: parts?.room.current ?? "plenty",
    durableIndex: parts?.bounds.durableIndex ?? NO_INDEX,
    end,
    segments: parts?.segments.count ?? 0,
    startIndex: (start.index + 1) as LogIndex,
    startOffset: lacksStart ? start.endOffset : origin.endOffset,
    writtenIndex: parts?.segments.active.lastIndex ?? start.index,
    storeBytes: (parts?.segments.storeBytes ?? 0) + bytes,
    archive: { files: files.length, bytes, copiedBytes, savedBytes },
    cachedBytes: parts?.resident.bytes ?? 0,
    backlogBytes: parts?.writer.backlogBytes ?? 0,
    isReserved: parts?.space.reserve.isWhole ?? false,
    scrub: parts?.scrub.status ?? NEVER_SCRUBBED,
    freedBytes: parts?.archive.freedBytes ?? 0,
    cleanPasses: parts?.merger.passes ?? 0,
    droppedCheckpoints: parts?.checkpoints.droppedCount ?? 0,
    lastRebuilt: parts?.reader.lastRebuilt ?? null,
    corrupt: [
      ...inArchive.map(({ file, position }) => ({ file: archiveFile(file.id), position })),
      ...inLog.map(({ segment, position }) => ({ file: segment.store, position })),
    ],
  };
}

export function memoryOf(parts: LogParts): LogMemory {
  const { bounds, segments, writer } = parts;
  return {
    start: bounds.start,
    end: bounds.end,
    termRuns: parts.termRuns.list(),
    segments: [...segments.ended, segments.active],
    checkpoints: parts.checkpoints.list(),
    hardState: parts.hardState.current.hardState,
    work: {
      writing: !writer.idle || writer.backlogBytes !== 0,
      reading: !parts.reader.idle,
      // A merge that rests goes on at the log's deadline.
      merging: parts.merger.isRunning && parts.pace.deadline === NEVER,
      maintenance: parts.maintenance.isWorking,
      installation: bounds.isInstalling,
      lock: parts.mutex.isTaken,
    },
    isPinned: bounds.isPinned,
    trimmed: bounds.trimmed,
    corruptEntries: parts.corruptEntries.list,
    space: parts.space,
  };
}
