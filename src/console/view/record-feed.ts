// Keeps the records that a link names up to date: one page, the progress of a search, or the newest
// records as they arrive.

import { useEffect, useRef, useState } from "preact/hooks";

import { call, pause, REFRESH_MS } from "./calls.ts";
import type { RecordPage, RecordQuery } from "./model.ts";

/** Records that stay on the screen while it follows the topic. */
const FOLLOWED_MAX = 100;
/** A search goes on until it has found so many. */
const FOUND_MIN = 50;
/** A search waits for the next key press. */
const TYPING_MS = 250;

export interface Feed {
  /** Null while the first records are read. */
  readonly page: RecordPage | null;
  readonly isSearching: boolean;
  readonly problem: string;
}

const EMPTY: Feed = { page: null, isSearching: false, problem: "" };

export function isFollowing({ offset, from, before }: RecordQuery): boolean {
  return (offset ?? from ?? before) === undefined;
}

/** While `isPaused`, followed records stay in their places. */
export function useFeed(topic: string, query: RecordQuery, isPaused: boolean): Feed {
  const [feed, setFeed] = useState(EMPTY);
  const paused = useRef(false);
  paused.current = isPaused;
  useEffect(() => {
    const { partition, search } = query;
    const follows = isFollowing(query);
    let isShown = true;
    let [place, shown]: [RecordQuery, RecordPage | null] = [query, null];
    const isHeld = () => follows && shown !== null && (paused.current || document.hidden);
    /** Returns how long to wait before the next read; null if there is none. */
    const read = async (): Promise<number | null> => {
      if (isHeld()) return REFRESH_MS;
      const found = await call("records", { ...place, topic });
      if (!isShown || isHeld()) return REFRESH_MS;
      if (follows && shown !== null && !found.isAtEnd && search === undefined) {
        // More records arrive than the screen shows, so it skips to the newest.
        [place, shown] = [query, null];
        return 0;
      }
      const isBackward = query.before !== undefined && (query.offset ?? query.from) === undefined;
      if (shown === null) shown = found;
      else shown = isBackward ? joined(found, shown, false) : joined(shown, found, follows);
      place = {
        partition,
        search,
        ...(isBackward ? { before: found.older ?? "" } : { from: found.next }),
      };
      const hasMore = isBackward ? found.older !== null : !found.isAtEnd;
      const isSearching = search !== undefined && hasMore && shown.records.length < FOUND_MIN;
      setFeed({ page: shown, isSearching, problem: "" });
      return isSearching ? 0 : follows ? REFRESH_MS : null;
    };
    const failed = ({ message }: Error): number => {
      if (isShown) setFeed((last) => ({ ...last, problem: message }));
      return REFRESH_MS;
    };
    setFeed(EMPTY);
    void (async () => {
      let waitMs: number | null = search === undefined ? 0 : TYPING_MS;
      while (waitMs !== null) {
        await pause(waitMs);
        waitMs = isShown ? await read().catch(failed) : null;
      }
    })();
    return () => {
      isShown = false;
    };
  }, [topic, JSON.stringify(query)]);
  return feed;
}

function joined(first: RecordPage, second: RecordPage, follows: boolean): RecordPage {
  const records = [...first.records, ...second.records];
  const dropped = follows ? records.splice(0, records.length - FOLLOWED_MAX) : [];
  // The cursor of older records moves past the rows that leave the screen.
  const older = first.older?.split(",") ?? (dropped.length > 0 ? [] : null);
  const count = second.next.split(",").length;
  for (const { partition, offset } of dropped)
    if (older !== null) older[count === 1 ? 0 : partition] = `${offset + 1}`;
  return {
    ...second,
    records,
    older: older && second.older && Array.from(older, (offset) => offset ?? 0).join(),
    searched: first.searched + second.searched,
  };
}
