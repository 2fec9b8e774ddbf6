// Why a directory cannot be used, as thrown while it is opened; log.ts catches and reports it.

import type { Damage } from "../../base/faults.ts";
import { type LogIndex, NO_INDEX } from "../../base/ids.ts";
import { MANIFEST_VERSION } from "../format/manifest.ts";
import type { OpenRefusal } from "../protocol.ts";

/** The names of the files in a directory. */
export type FileNames = ReadonlySet<string>;

export class Refused {
  readonly refusal: OpenRefusal;

  constructor(refusal: OpenRefusal) {
    this.refusal = refusal;
  }
}

/** All entries from `from` on are lost or cannot be reached; everything before them is intact. */
export class LostEnd extends Refused {
  readonly damage: Damage;
  readonly from: LogIndex;
  /** Entries up to here were durable, so one with a wrong body is a corrupt entry. */
  readonly provenIndex: LogIndex;

  constructor(damage: Damage, from: LogIndex, provenIndex: LogIndex) {
    super({ kind: "damaged", damage });
    this.damage = damage;
    this.from = from;
    this.provenIndex = provenIndex;
  }
}

/** `index`: the first entry that is lost or unreadable, if known. */
export function damaged(
  file: string,
  position: number,
  what: string,
  index: Damage["index"] = null,
): Refused {
  return new Refused({ kind: "damaged", damage: { file, position, what, index } });
}

/** For a log whose peers may have the entries that it has lost from `from` on. */
export function lostEnd(
  file: string,
  position: number,
  what: string,
  from: LogIndex,
  provenIndex: LogIndex = NO_INDEX,
): LostEnd {
  return new LostEnd({ file, position, what, index: from }, from, provenIndex);
}

export function newerFormat(found: number): Refused {
  return new Refused({ kind: "newer-format", found, known: MANIFEST_VERSION });
}
