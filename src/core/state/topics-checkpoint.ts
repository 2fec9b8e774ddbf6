// The part of a checkpoint about topics, as bytes: pages of topics and partitions, and the
// producers that append to them. docs/internals/formats.md has the layout.

import { viewOf } from "../base/encoding/bytes.ts";
import type { LogIndex } from "../base/ids.ts";
import type { ProducerState } from "./producers.ts";
import { encodeProducers, producersIn } from "./producers-checkpoint.ts";
import type { Steps } from "./steps.ts";
import { type DecodedPage, decodePage, type TopicPage } from "./topic-pages.ts";

export interface TopicsCheckpoint {
  readonly nextPartition: number;
  /** Ascending by number. */
  readonly pages: readonly TopicPage[];
  /** No entry before this one has a record of a topic that is kept. */
  readonly keptFrom: LogIndex;
  /** Sorted by partition and id. */
  readonly producers: readonly ProducerState[];
}

const HEAD_BYTES = 12; // next partition, number of pages and of producers (u32)
const PAGE_HEAD_BYTES = 8; // number of the page, length (u32)

export function* encodeTopics(checkpoint: TopicsCheckpoint): Steps<Uint8Array[]> {
  const { nextPartition, pages, producers } = checkpoint;
  const head = new Uint8Array(HEAD_BYTES);
  const counts = [nextPartition, pages.length, producers.length];
  for (const [at, value] of counts.entries()) viewOf(head).setUint32(4 * at, value);
  const parts = pages.flatMap(({ number, bytes }) => {
    const pageHead = new Uint8Array(PAGE_HEAD_BYTES);
    viewOf(pageHead).setUint32(0, number);
    viewOf(pageHead).setUint32(4, bytes.length);
    return [pageHead, bytes];
  });
  return [head, ...parts, ...(yield* encodeProducers(producers))];
}

/** Null if the bytes are not valid; the pages are not looked into. */
export function decodeTopics(bytes: Uint8Array, keptFrom: LogIndex): TopicsCheckpoint | null {
  const split = splitPages(bytes);
  if (split === null) return null;
  const view = viewOf(bytes);
  const producers = producersIn(view, split.end, bytes.length, view.getUint32(8));
  if (producers === null) return null;
  return { nextPartition: view.getUint32(0), pages: split.pages, producers, keptFrom };
}

/** The pages, and where they end in `bytes`. */
export function splitPages(bytes: Uint8Array): { pages: TopicPage[]; end: number } | null {
  if (bytes.length < HEAD_BYTES) return null;
  const view = viewOf(bytes);
  const pages: TopicPage[] = [];
  let at = HEAD_BYTES;
  for (let left = view.getUint32(4); left > 0; left--) {
    const from = at + PAGE_HEAD_BYTES;
    if (from > bytes.length) return null;
    const end = from + view.getUint32(at + 4);
    if (end > bytes.length) return null;
    pages.push({ number: view.getUint32(at), bytes: bytes.subarray(from, end) });
    at = end;
  }
  return { pages, end: at };
}

/** The content of all pages; null if one is not valid. */
export function decodePages({ pages }: TopicsCheckpoint): readonly DecodedPage[] | null {
  const decoded: DecodedPage[] = [];
  for (const { bytes } of pages) {
    const page = decodePage(bytes);
    if (page === null) return null;
    decoded.push(page);
  }
  return decoded;
}
