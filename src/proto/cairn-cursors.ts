// The messages of proto/cairn/v1/log.proto about cursors and the fence, for both ends.

import { NAMED_REQUEST } from "./cairn-read.ts";
import { Malformed } from "./fields.ts";
import {
  bool,
  type Codec,
  message,
  nested,
  optional,
  repeated,
  text,
  uint,
  uint32,
} from "./message.ts";
import type {
  CommitCursorRequest,
  DeleteCursorRequest,
  FenceRequest,
  NamedRequest,
} from "./rpc-messages.ts";

const COMMIT_CURSOR = message<{
  name: string;
  offset: number;
  ttlMs: number;
  expectedOffset: number | null;
  expectNone: boolean;
}>("CommitCursorRequest", {
  name: text(1),
  offset: uint(2),
  ttlMs: uint(3),
  expectedOffset: optional(uint(4)),
  expectNone: bool(5),
});

export const commitCursorRequest: Codec<CommitCursorRequest> = {
  encode: ({ expected, ...request }) =>
    COMMIT_CURSOR.encode({
      ...request,
      expectedOffset: expected ?? null,
      expectNone: expected === null,
    }),
  decode: (bytes) => {
    const read = COMMIT_CURSOR.decode(bytes);
    if (read instanceof Malformed) return read;
    const { expectedOffset, expectNone, ...request } = read;
    if (expectNone && expectedOffset !== null) {
      return new Malformed("CommitCursorRequest: expected_offset and expect_none are both set");
    }
    return { ...request, expected: expectNone ? null : (expectedOffset ?? undefined) };
  },
};

export const deleteCursorRequest: Codec<DeleteCursorRequest> = message("DeleteCursorRequest", {
  name: text(1),
  expected: optional(uint(2)),
});

export const fetchCursorRequest: Codec<NamedRequest> = message("FetchCursorRequest", NAMED_REQUEST);

export const listCursorsRequest: Codec<NamedRequest> = message("ListCursorsRequest", NAMED_REQUEST);

/** The stored position of a consumer. */
export interface Cursor {
  readonly name: string;
  /** The offset of the next record that the consumer will read. */
  readonly offset: number;
  /** How long after its last commit the cursor expires; 0 for never. */
  readonly ttlMs: number;
  /** When it was committed last, by the log's time in milliseconds since 1970. */
  readonly timestampMs: number;
}

const CURSOR = message<Cursor>("Cursor", {
  name: text(1),
  offset: uint(2),
  ttlMs: uint(3),
  timestampMs: uint(4),
});

export const fetchCursorResponse: Codec<{ readonly cursor: Cursor | null }> = message(
  "FetchCursorResponse",
  { cursor: optional(nested(1, CURSOR)) },
);

export const listCursorsResponse: Codec<{ readonly cursors: readonly Cursor[] }> = message(
  "ListCursorsResponse",
  { cursors: repeated(nested(1, CURSOR)) },
);

export const fenceRequest: Codec<FenceRequest> = message("FenceRequest", {
  token: text(1),
  expected: optional(text(2)),
  topic: text(3),
  partition: uint32(4),
});
