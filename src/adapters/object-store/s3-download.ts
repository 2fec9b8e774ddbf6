// Receives the answer to a GetObject. It takes only bytes that are provably those of the wanted
// range, because a reader would blame any others on the object.

import type { Readable } from "node:stream";
import { finished } from "node:stream/promises";
import type { GetObjectCommandOutput } from "@aws-sdk/client-s3";
import { type PartialRead, StoreError, type Watch } from "./object-store.ts";

const PARTIAL_CONTENT = 206;

/** Adds the bytes from `start` to `end`, or to the object's end. After an error it keeps those that came. */
export async function receive(
  answer: GetObjectCommandOutput,
  [start, end]: readonly [number, number],
  download: PartialRead,
  { signal, moved }: Watch,
): Promise<void> {
  const body = answer.Body as Readable;
  // A refused answer is aborted unread.
  body.on("error", () => undefined);
  const { first, objectBytes } = rangeOf(answer, start, end);
  download.continueWith(answer.ETag);
  let at = first;
  // PERF: iterating over the stream would copy the parts that arrive together.
  body.on("data", (part: Uint8Array) => {
    if (signal.aborted) return;
    if (at + part.length > start && at < end)
      download.add(part.subarray(Math.max(0, start - at), end - at));
    at += part.length;
    moved(part.length);
    if (at > end) body.destroy();
  });
  await finished(body).catch((error: Error) => {
    if (at < end) throw new StoreError(`the answer was cut off: ${error.message}`, true, error);
  });
  const expected = Math.min(end, objectBytes ?? at);
  if (at < expected) throw new StoreError(`the answer ends at byte ${at} of ${expected}`, true);
}

function rangeOf(
  answer: GetObjectCommandOutput,
  start: number,
  end: number,
): { first: number; objectBytes: number | undefined } {
  const { ContentRange: sent, ContentType: type = "", ETag: tag, $metadata } = answer;
  if (sent === undefined && $metadata.httpStatusCode !== PARTIAL_CONTENT) {
    if (type.startsWith("text/html") && (tag === undefined || end < Infinity))
      throw new StoreError("the answer is a web page, probably of a proxy", true);
    // A server may answer a range with the whole object.
    return { first: 0, objectBytes: answer.ContentLength };
  }
  const [first, last = 0, objectBytes = last + 1] = sent?.match(/\d+/g)?.map(Number) ?? [];
  if (first === start) return { first, objectBytes };
  throw new StoreError(`the answer has the range "${sent ?? ""}", not that from ${start}`, true);
}
