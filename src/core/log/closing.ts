// The clean stop of a log: it makes everything durable, and then says so in the manifest.

import { assert } from "../base/assert.ts";
import { type LogIndex, NO_INDEX } from "../base/ids.ts";
import { isFull } from "./disk-space.ts";
import { type Flow, perform } from "./flow.ts";
import { MANIFEST_FILE } from "./format/file-names.ts";
import { encodeManifest } from "./format/manifest.ts";
import type { LogParts } from "./parts.ts";
import { replaceFile } from "./replace-file.ts";
import { ifRoomForIndex, sealIndex } from "./segment-files.ts";

export function* closeDirectory(parts: LogParts, commitIndex: LogIndex): Flow<void> {
  const { options, bounds, writer, reader, segments, hardState, space, maintenance } = parts;
  // Writes that wait for room were never acknowledged, so closing does not wait for them.
  assert(writer.idle || space.isFull, "closed before all was written");
  assert(reader.idle, "closed before all was read");
  writer.stop();
  // Write nothing while a snapshot is half installed. The next opening completes it, as after a crash.
  if (maintenance.isReplacing) return;
  yield* ifRoomForIndex(segments.active, sealIndex(segments.active));
  yield* perform({ kind: "sync", file: segments.active.store });
  const endIndex = bounds.written.index;
  try {
    // The newest checkpoint may be a whole segment behind. Recording the commit index keeps any
    // leader from replacing the committed entries after it.
    const index = Math.min(commitIndex, endIndex) as LogIndex;
    if (index > Math.max(bounds.start.index, hardState.current.committed?.index ?? NO_INDEX)) {
      const committed = { index, term: parts.termRuns.at(index) };
      yield* hardState.put((current) => ({ ...current, committed }));
    }
    const cleanStop = { endIndex, hardSequence: hardState.current.sequence };
    const manifest = encodeManifest({ identity: options.identity, cleanStop });
    yield* space.withReserve(() => replaceFile(MANIFEST_FILE, [manifest]));
  } catch (thrown) {
    // Nothing is lost: the next opening recovers as after a crash.
    if (!isFull(thrown)) throw thrown;
  }
}
