// The node's requests and answers as the simulator's clients and observers see them. They have a
// short form for a fetch of one partition, which the computer translates for its node.

import { assert } from "../../src/core/base/assert.ts";
import { isFault } from "../../src/core/base/faults.ts";
import type { RequestId } from "../../src/core/base/ids.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import type { FetchedBatch } from "../../src/core/entries/joining/joined-batch.ts";
import type { TopicPlace } from "../../src/core/entries/topics.ts";
import { decodeFrame, FRAME_LIMITS } from "../../src/core/log/format/frame.ts";
import { type IntactPack, unpack } from "../../src/core/log/packs/pack.ts";
import type * as node from "../../src/core/ports/client-requests.ts";
import { DEFAULT_PLACE } from "../../src/core/ports/client-requests.ts";
import { SIM_PACKING } from "../clients/sim-packing.ts";

/** Each service has this many request ids. The first such range is that of the raw clients. */
export const REQUEST_IDS = 2 ** 22;

/** Without `topic`: the default one. A fault of the partition is the answer. */
export interface ShortFetch extends Omit<node.FetchPart, "topic"> {
  readonly kind: "fetch";
  readonly requestId: RequestId;
  readonly topic?: TopicPlace;
}

export type ShortRequest = node.ClientRequest | ShortFetch;

type FetchAnswer = Extract<node.Answer, { kind: "fetched-partitions" }>;

interface Fetched {
  readonly requestId: RequestId;
  /** The answer as the node gave it, if that has joined batches. Here they are split into entries. */
  readonly joined?: FetchAnswer;
}

export type LongAnswer =
  | Exclude<node.Answer, FetchAnswer>
  | (Fetched & {
      readonly kind: "fetched-partitions";
      readonly parts: readonly node.FetchedPart<Entry>[];
    });

export type ShortAnswer =
  LongAnswer | (Fetched & { readonly kind: "fetched" } & node.PartitionEntries);

/** Short fetches take turns, so that every run reads in all three ways. */
const JOINS = [{}, { joins: "kafka" }, { joins: "cairn" }] as const;

export function splitJoined(batches: readonly FetchedBatch[]): Entry[] {
  return batches.flatMap((batch) => {
    if (batch.kind !== "joined") return batch;
    const { source } = batch;
    if ("places" in source) return source.places.map((at) => entryAt(source.bytes, at));
    if (!("pack" in source)) return source;
    const unpacked = unpack(source.pack as IntactPack, SIM_PACKING);
    assert(unpacked !== null, "a pack that was served gives its frames back");
    return Array.from(unpacked.places.subarray(0, -1), (at) => entryAt(unpacked.bytes, at));
  });
}

function entryAt(bytes: Uint8Array, at: number): Entry {
  const decoded = decodeFrame(bytes, at, FRAME_LIMITS);
  assert(decoded.kind === "entry", "a frame that was joined is intact", at);
  return decoded.entry;
}

/** Replaces joined batches with their entries. checks/answers/joined-batches.ts compares the two. */
export function splitAnswer(answer: node.Answer): LongAnswer {
  if (answer.kind !== "fetched-partitions") return answer;
  const hasJoined = answer.parts.some(
    ({ result }) => "entries" in result && result.entries.some(({ kind }) => kind === "joined"),
  );
  if (!hasJoined) return answer as LongAnswer;
  const parts = answer.parts.map(({ nth, result }) => ({
    nth,
    result: isFault(result) ? result : { ...result, entries: splitJoined(result.entries) },
  }));
  return { ...answer, parts, joined: answer };
}

export function longFetch({
  kind: _,
  requestId,
  ...part
}: ShortFetch): Extract<ShortRequest, { kind: "fetch-partitions" }> {
  const parts = [{ topic: DEFAULT_PLACE, ...JOINS[requestId % JOINS.length], ...part }];
  return { kind: "fetch-partitions", requestId, parts, bytesMax: part.bytesMax };
}

/** The answer to a short fetch. */
export function shortAnswer(given: node.Answer): ShortAnswer {
  const answer = splitAnswer(given);
  if (answer.kind !== "fetched-partitions") return answer;
  const { requestId, parts, joined } = answer;
  const { result } = parts[0] as node.FetchedPart<Entry>;
  return isFault(result)
    ? { kind: "fault", requestId, fault: result }
    : { kind: "fetched", requestId, ...(joined && { joined }), ...result };
}
