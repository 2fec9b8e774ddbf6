// Stops a trial before it fills its disk. A single node often has its only copy on the same one.

const MIB = 1024 * 1024;
/** A node with default settings needs less than this, and this part of its log, to take appends. */
const HEADROOM_BYTES = 128 * MIB;
const HEADROOM_DIVISOR = 32;
/** A copy of this size is no threat to a disk that had little room before. */
const SMALL_BYTES = 16 * MIB;
const INTERVAL_MS = 200;

/** Calls `stop` with the free bytes if too few are left. Returns a function that ends the watch. */
export function watchRoom(
  measure: () => Promise<number>,
  stop: (freeBytes: number) => void,
): () => void {
  let firstBytes: number | null = null;
  let isWatching = true;
  const look = async (): Promise<void> => {
    const freeBytes = await measure().catch(() => null);
    if (freeBytes === null || !isWatching) return;
    firstBytes ??= freeBytes;
    const usedBytes = firstBytes - freeBytes;
    if (usedBytes > SMALL_BYTES && freeBytes < HEADROOM_BYTES + usedBytes / HEADROOM_DIVISOR)
      stop(freeBytes);
  };
  void look();
  const timer = setInterval(look, INTERVAL_MS).unref();
  return () => {
    isWatching = false;
    clearInterval(timer);
  };
}
