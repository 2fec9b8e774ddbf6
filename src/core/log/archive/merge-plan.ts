// Chooses the archive files to merge. A file is copied when more than half of it is dead, so a
// merge frees more than it writes, and the archive stays within twice its live frames. When
// the disk is nearly full, any dead byte is worth a copy.

import type { ArchiveFile } from "./manifest.ts";

/** What a file is counted to cost besides its bytes: it and its table each end in a disk block. */
const FILE_BYTES = 8192;
/** This many small neighbours are joined although that frees little. */
const JOINED_MIN = 8;
/** This many sparse files may wait for the rest of their records to expire. */
const EXPIRING_MAX = 2;
/** An urgent pass ends after files of this size, so that the next one sees later deletions. */
const URGENT_BYTES_MAX = 1024 * 1024 * 1024;
/** An urgent pass also copies an adopted segment for this part of control entries and markers. */
const WASTE_DIVISOR = 16;

export interface Usage {
  readonly file: ArchiveFile;
  /** At most the size of a copy. */
  readonly liveBytes: number;
  /** The file has records that are trimmed or deleted. */
  readonly hasDead?: boolean;
  /** The file must be copied: it has replaced records, or has had dead ones for too long. */
  readonly isDue: boolean;
  /** Its copy would only pack it, so nothing waits for that. */
  readonly onlyNeedsPacks?: boolean;
  /** Trims have reached every partition that is left in it. */
  readonly isExpiring: boolean;
  /** The file cannot be joined with others, because it is damaged or being repaired. */
  readonly isApart: boolean;
}

/** Groups of neighbours, each to become one file of at most `bytesMax`. `usages` has all files. */
export function planMerges(
  usages: readonly Usage[],
  bytesMax: number,
): readonly (readonly Usage[])[] {
  const waiting = usages
    .filter((usage) => usage.isExpiring && !usage.isDue && isSparse(usage))
    .slice(0, EXPIRING_MAX);
  const groups: Usage[][] = [];
  for (let first = 0; first < usages.length;) {
    const count = worthMerging(usages, first, bytesMax, waiting);
    if (count > 0) groups.push(usages.slice(first, first + count));
    first += Math.max(count, 1);
  }
  return groups;
}

/**
 * The plan for a disk that is nearly full: first the single files that free most, then the usual
 * plan for the others. `isWhole` is false if work is left for another pass.
 */
export function planUrgentMerges(
  usages: readonly Usage[],
  bytesMax: number,
  passBytesMax: number = URGENT_BYTES_MAX,
): { readonly groups: readonly (readonly Usage[])[]; readonly isWhole: boolean } {
  const gainOf = ({ file, liveBytes }: Usage) => file.bytes - liveBytes;
  const isWasteful = (usage: Usage) =>
    usage.file.runBytes > 0 && gainOf(usage) >= usage.file.bytes / WASTE_DIVISOR;
  const chosen = new Set(
    usages
      .filter((usage) => !usage.isApart && (usage.hasDead === true || isWasteful(usage)))
      .sort((a, b) => gainOf(b) - gainOf(a)),
  );
  const groups: (readonly Usage[])[] = [];
  let bytes = 0;
  for (const usage of chosen) {
    if (bytes >= passBytesMax) return { groups, isWhole: false };
    groups.push([usage]);
    bytes += usage.file.bytes;
  }
  const others = usages.map((usage) => (chosen.has(usage) ? untouched(usage.file) : usage));
  return { groups: [...groups, ...planMerges(others, bytesMax)], isWhole: true };
}

/** The usage of a file that no merge takes. */
export function untouched(file: ArchiveFile): Usage {
  return { file, liveBytes: file.bytes, isDue: false, isExpiring: false, isApart: true };
}

function isSparse({ file, liveBytes }: Usage): boolean {
  return 2 * liveBytes < file.bytes;
}

/** The largest number of files from `first` on that are worth merging into one. */
function worthMerging(
  usages: readonly Usage[],
  first: number,
  bytesMax: number,
  waiting: readonly Usage[],
): number {
  let best = 0;
  let liveBytes = 0;
  /** Bytes freed less bytes copied. A file that is due is copied anyway. */
  let gain = 0;
  /** The largest file that is copied only to join it. */
  let passenger = 0;
  for (let count = 1; first + count <= usages.length; count++) {
    const usage = usages[first + count - 1] as Usage;
    const isNeeded = usage.isDue || isSparse(usage);
    liveBytes += usage.liveBytes;
    if (waiting.includes(usage) || (count > 1 && (usage.isApart || liveBytes > bytesMax))) break;
    if (usage.isExpiring && !isNeeded) break;
    if (!isNeeded) passenger = Math.max(passenger, usage.liveBytes);
    if (!usage.isDue) gain += usage.file.bytes - 2 * usage.liveBytes;
    // Joining at least doubles a file, so no record is copied more than a few times.
    const isDoubled = 2 * passenger <= liveBytes + FILE_BYTES;
    const isPaid = gain + (count - 1) * FILE_BYTES >= 0 || count >= JOINED_MIN;
    if (count === 1 ? isNeeded : isDoubled && isPaid) best = count;
    if (usage.isApart) break;
  }
  return best;
}
