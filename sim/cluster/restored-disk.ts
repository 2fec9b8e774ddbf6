// Makes the disk of a restored cluster from the committed entries of another disk, as `cairn
// restore` makes a directory. It runs the real log on a disk that takes no time.

import type { FrozenBytes } from "../../src/base/bytes.ts";
import { freeze } from "../../src/base/bytes.ts";
import {
  type Entry,
  type HardState,
  LOG_START,
  type LogWrite,
  pointAfter,
} from "../../src/base/entry.ts";
import type { Founding } from "../../src/base/founding.ts";
import {
  type Instant,
  type LogIndex,
  NO_TERM,
  type NodeId,
  type Term,
  type WallMs,
  type WriteId,
} from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { hardStateUpTo } from "../../src/log/hard-state.ts";
import { Log } from "../../src/log/log.ts";
import type { Identity, LogEvent, LogOptions, LogOutput } from "../../src/log/protocol.ts";
import { foundingAfter, refoundingEntries } from "../../src/node/refounding.ts";
import { hasTopicRecords, makesCompacted } from "../../src/service/backup-files.ts";
import { DiskWatch } from "../checks/disk-watch.ts";
import type { DiskImage } from "../world/disk-view.ts";
import { SimDisk } from "../world/sim-disk.ts";
import { Timeline } from "../world/timeline.ts";

/** The entries of a disk up to an index; null if its log does not begin with the first entry. */
export function backupOf(image: DiskImage, lastIndex: LogIndex): readonly Entry[] | null {
  const written = () => image;
  const is = () => true;
  const state = {
    crashes: 0,
    isDamaged: false,
    hasLied: false,
    hasMisread: false,
    isBusy: false,
    files: [],
  };
  const view = { ...state, has: is, survivesPowerLoss: is };
  const watch = new DiskWatch(
    { ...view, durableImage: written, writtenImage: written },
    { wrote: () => undefined },
  );
  watch.reload();
  const entries: Entry[] = [];
  for (const { head, frame } of watch.entries()) {
    if (head.index !== entries.length + 1 || head.index > lastIndex) break;
    entries.push({ ...head, frame: freeze(frame.slice()) as FrozenBytes });
  }
  return entries.length === 0 ? null : entries;
}

/** The sizes do not matter: a node can open the directory with any others. */
const SIZES = {
  segmentBytesMax: 65_536,
  indexEntriesMax: 1024,
  preallocateBytes: 0,
  cacheBytesMax: 0,
};

export interface RestoredAs {
  readonly identity: Identity;
  readonly address: string;
  /** Above every term of the old cluster. */
  readonly term: Term;
}

/** The disk of the single member of a new cluster that continues with these entries. */
export function restoredDisk(entries: readonly Entry[], as: RestoredAs): DiskImage {
  const log = new QuickLog({ ...SIZES, identity: as.identity });
  log.until({ kind: "open" }, ({ opened }) => opened !== null);
  const last = entries.at(-1);
  const lastTerm = last?.term ?? (0 as Term);
  log.write({ hardState: { term: lastTerm, votedFor: null }, truncateFrom: null, entries });
  const { term, address, identity } = as;
  const point = last === undefined ? LOG_START : pointAfter(last);
  const record = { version: 1, backup: { lastIndex: point.index } };
  const founding: Founding = {
    id: identity.instanceId,
    at: 0 as WallMs,
    clusterId: identity.clusterId,
    isNamedLater: false,
    madeOf: foundingAfter(entries, undefined)?.id ?? null,
  };
  const ending = refoundingEntries(point, identity, { term, address, record, founding });
  const hardState = { term, votedFor: null };
  log.write({ hardState, founding, truncateFrom: null, entries: ending });
  log.until({ kind: "close" }, ({ closed }) => closed);
  return log.disk.durableImage();
}

/**
 * The disk of an empty node after it has loaded a backup of the cluster that admits it, as an agent
 * does (src/backup/load-backup.ts).
 */
export function loadedDisk(
  image: DiskImage,
  backup: readonly Entry[],
  founding: Founding,
  nodeName: NodeId,
): DiskImage {
  const firstLeftOut = backup.some(makesCompacted) ? backup.findIndex(hasTopicRecords) : -1;
  const entries = firstLeftOut === -1 ? backup : backup.slice(0, firstLeftOut);
  // The directory has its own instance.
  const identity = { clusterId: founding.clusterId, nodeName, instanceId: founding.id };
  const log = new QuickLog({ ...SIZES, identity, isClusterIdDerived: true }, image);
  let own: HardState = { term: NO_TERM, votedFor: null };
  log.until({ kind: "open" }, ({ opened }) => {
    own = opened?.hardState ?? own;
    return opened !== null;
  });
  const hardState = hardStateUpTo(own, backup.at(-1)?.term ?? NO_TERM);
  log.write({ hardState, founding, truncateFrom: null, entries });
  log.until({ kind: "close" }, ({ closed }) => closed);
  return log.disk.durableImage();
}

/** A log without a node, with a disk and a clock of its own. */
class QuickLog {
  readonly #timeline = new Timeline();
  readonly #log: Log;
  readonly disk: SimDisk;
  #writes = 0;

  constructor(options: LogOptions, image: DiskImage = new Map()) {
    const speed = { operationMeanMicros: 0, syncMeanMicros: 0, slowPerMille: 0, capacityBytes: 0 };
    this.disk = new SimDisk(this.#timeline, speed, new Prng("restored"), {
      submitted: () => undefined,
      reached: () => true,
      applied: () => true,
    });
    this.disk.replace(image);
    this.#log = new Log(options);
    this.disk.attach({
      diskDone: (opId, result) => this.#log.step(0 as Instant, { kind: "disk-done", opId, result }),
    });
  }

  write(write: Omit<LogWrite, "writeId">): void {
    const writeId = ++this.#writes as WriteId;
    const event: LogEvent = { kind: "write", write: { ...write, writeId } };
    this.until(event, ({ persisted }) => persisted !== null && persisted >= writeId);
  }

  until(event: LogEvent, isIt: (output: LogOutput) => boolean): void {
    this.#log.step(0 as Instant, event);
    for (let isOver = false; !isOver; ) {
      const output = this.#log.takeOutput();
      for (const operation of output?.operations ?? []) this.disk.submit(operation);
      isOver = output !== null && isIt(output);
      if (output === null) this.#timeline.advance();
    }
  }
}
