// Builds the parts of a log once its directory is open. A part gets the shared context and the
// parts that were built before it. It reaches later ones only through `signals`.

import type { LogIndex } from "../base/ids.ts";
import { Archive } from "./archive/archive.ts";
import { Mender } from "./archive/mender.ts";
import { Merger } from "./archive/merger.ts";
import { Reception } from "./archive/reception.ts";
import { Bounds } from "./bounds.ts";
import { CheckpointList } from "./checkpoints.ts";
import type { LogContext, Sees } from "./context.ts";
import { DiskSpace } from "./disk-space.ts";
import { Mutex } from "./flow.ts";
import { Catalogue } from "./format/catalogue.ts";
import { Headroom } from "./headroom.ts";
import { IncomingCheckpoint } from "./incoming-checkpoint.ts";
import { Maintenance } from "./maintenance/maintenance.ts";
import { LogReader } from "./reads/reader.ts";
import { ResidentTail } from "./reads/resident-tail.ts";
import type { OpenDirectory } from "./recovery/opening.ts";
import { CorruptEntries } from "./repair/corrupt-entries.ts";
import { DamageHandler } from "./repair/damage.ts";
import { Refill } from "./repair/refill.ts";
import { Scrub } from "./repair/scrub.ts";
import { knownTrim } from "./retention/trimmed.ts";
import { RoomWatch } from "./room-watch.ts";
import { Segments } from "./segments.ts";
import { Tail } from "./tail.ts";
import { LogWriter } from "./writer.ts";

export interface LogParts extends LogContext {
  readonly archive: Archive;
  readonly damage: DamageHandler;
  readonly reader: LogReader;
  readonly scrub: Scrub;
  readonly headroom: Headroom;
  readonly incoming: IncomingCheckpoint;
  readonly refill: Refill;
  readonly maintenance: Maintenance;
  readonly writer: LogWriter;
  readonly tail: Tail;
  readonly room: RoomWatch;
  readonly merger: Merger;
  readonly mender: Mender;
  readonly reception: Reception;
}

export function buildParts(log: Sees<"lifecycle" | "pace">, directory: OpenDirectory): LogParts {
  const context: LogContext = {
    ...contextOf(log, directory),
    signals: {
      filesChanged: () => reader.segmentsChanged(),
      maintenanceIsDue: () => maintenance.wake(),
    },
  };
  const { options, segments, hardState, bounds } = context;
  const newestState = directory.checkpoints.newest?.state ?? null;
  const trimmed = knownTrim(options, newestState, hardState.current);
  const hasRemains = directory.hasOldSegments && !bounds.lacksStart;
  const oldSegments = hasRemains ? segments.first.before : null;

  const catalogue = new Catalogue(segments, options.identity, directory.catalogue, options.sizes);
  const archive = new Archive(context, directory.archive);
  const damage = new DamageHandler({ ...context, catalogue });
  const reader: LogReader = new LogReader({ ...context, archive, damage });
  const scrub = new Scrub({ ...context, archive, damage });
  const headroom = new Headroom(
    { ...context, archive },
    directory.checkpoints.newest?.stateBytes ?? 0,
  );
  const incoming = new IncomingCheckpoint(context, directory.resumable);
  const refill = new Refill(context, { archiveEnd: archive.manifest.end, trimmed });
  const maintenance: Maintenance = new Maintenance(
    { ...context, archive, catalogue, headroom, incoming, refill },
    { trimmed, oldSegments },
  );
  const writer = new LogWriter({ ...context, headroom, maintenance });
  const tail = new Tail({ ...context, reader, maintenance, writer });
  const room = new RoomWatch({ ...context, maintenance, writer });
  const merger = new Merger({ ...context, archive, damage, headroom, maintenance });
  const mender = new Mender({ ...context, archive, headroom, merger });
  const reception = new Reception({ ...context, archive, merger, mender, refill });

  const writing = { tail, writer, room, headroom, maintenance };
  const receiving = { incoming, reception, mender, refill };
  return { ...context, ...writing, ...receiving, reader, archive, merger, scrub, damage };
}

function contextOf(
  log: Sees<"lifecycle" | "pace">,
  directory: OpenDirectory,
): Omit<LogContext, "signals"> {
  const { identity, hardState, termRuns, start, end, missing } = directory;
  const options = { ...log.options, identity };
  const segments = new Segments(directory.segments);
  const checkpoints = new CheckpointList(directory.checkpoints.indexes);
  segments.release(checkpoints.newestIndex);
  const space = new DiskSpace(options.reserveBytes ?? 0, directory.reserveBytes);
  hardState.space = space;
  return {
    ...log,
    options,
    segments,
    checkpoints,
    hardState,
    termRuns,
    bounds: new Bounds(start, end, missing === null ? null : segments.first.before),
    resident: new ResidentTail((end.index + 1) as LogIndex, options.sizes),
    corruptEntries: new CorruptEntries(directory.corruptEntries),
    space,
    mutex: new Mutex(),
  };
}
