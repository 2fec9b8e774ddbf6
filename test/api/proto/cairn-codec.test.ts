// The codecs whose messages have another shape than in the .proto files, against protobufjs.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import {
  decodeReadRequest,
  decodeReadResponse,
  encodeReadRequest,
  encodeReadResponse,
  recordsOfBatch,
} from "../../../src/api/proto/cairn-read.ts";
import type { BackupResponse, QueryRequest } from "../../../src/api/proto/generated/messages.ts";
import type { AdminChange, ReadRpcRequest } from "../../../src/api/proto/rpc-messages.ts";
import { RPC } from "../../../src/api/proto/rpcs.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { encodeBatch } from "../../../src/core/entries/record-batch.ts";
import {
  blobs,
  newRecords,
  offsets,
  plain,
  plainRecord,
  texts,
  theirBytes,
  theirReading,
} from "./both-sides.ts";
import { messageType } from "./reference-proto.ts";

const readRequests: fc.Arbitrary<ReadRpcRequest> = fc.record({
  from: fc.oneof(
    fc.record({ kind: fc.constant("offset" as const), offset: offsets }),
    fc.record({ kind: fc.constant("last" as const), count: offsets }),
    fc.record({ kind: fc.constant("timestamp" as const), timestampMs: offsets }),
    fc.record({ kind: fc.constantFrom("earliest" as const, "latest" as const) }),
  ),
  bytesMax: fc.nat(),
  maxWaitMs: fc.nat(),
  consistency: fc.constantFrom("local" as const, "leader" as const, "linearizable" as const),
  endOffset: fc.option(offsets, { nil: null }),
});
const batchesRead = fc.array(
  fc.record({
    offset: offsets,
    timestampMs: offsets,
    records: fc.array(newRecords, { minLength: 1, maxLength: 4 }),
  }),
  { maxLength: 4 },
);
const CONSISTENCY_OF = {
  local: "CONSISTENCY_LOCAL",
  leader: "CONSISTENCY_LEADER",
  linearizable: "CONSISTENCY_LINEARIZABLE",
} as const;

describe("cairn.v1 reads in batches", () => {
  test("a request reads the same on both sides, a place of 0 included", async () => {
    await fc.assert(
      fc.property(readRequests, (request) => {
        const message = messageType("cairn.v1.ReadRequest");
        const read = message.toObject(message.decode(encodeReadRequest(request)), {
          longs: Number,
          enums: String,
          defaults: false,
        });
        const { from, bytesMax, maxWaitMs, endOffset } = request;
        const value = from.kind === "offset" ? from.offset : from.kind === "last" && from.count;
        const want = {
          ...("timestampMs" in from
            ? { timestampMs: from.timestampMs }
            : { [from.kind]: value === false ? true : value }),
          ...(bytesMax === 0 ? {} : { bytesMax }),
          ...(maxWaitMs === 0 ? {} : { maxWaitMs }),
          consistency: CONSISTENCY_OF[request.consistency],
          ...(endOffset === null ? {} : { endOffset }),
        };
        expect(read).toEqual(want);
        expect(decodeReadRequest(theirBytes("cairn.v1.ReadRequest", want))).toEqual(request);
      }),
    );
  });

  test("an answer's batches are read by a stock library as the records that were appended", async () => {
    await fc.assert(
      fc.property(batchesRead, offsets, offsets, (appended, startOffset, endOffset) => {
        const batches = appended.map(({ offset, timestampMs, records }) => {
          return {
            offset,
            timestampMs,
            count: records.length,
            codec: 0,
            body: encodeBatch(records),
          };
        });
        const bytes = encodeReadResponse({ batches, startOffset, endOffset });
        const theirs = theirReading("cairn.v1.ReadResponse", bytes);
        const rows = (theirs["batches"] ?? []) as Record<string, unknown>[];
        expect(rows.map((row) => row["offset"] ?? 0)).toEqual(batches.map(({ offset }) => offset));
        for (const [at, row] of rows.entries()) {
          const { values } = row["records"] as { values?: Uint8Array };
          const want = (appended[at]?.records ?? []).flatMap(({ value }) => plain(value));
          expect(plain(values ?? new Uint8Array(0))).toEqual(want);
        }
        const read = decodeReadResponse(bytes);
        if (isFault(read)) throw new Error(read.what);
        expect({ ...read, batches: read.batches.length }).toEqual({
          batches: batches.length,
          startOffset,
          endOffset,
        });
        for (const [at, batch] of read.batches.entries()) {
          const records = recordsOfBatch(batch);
          if (isFault(records)) throw new Error(records.what);
          const want = (appended[at]?.records ?? []).map(plainRecord);
          expect(
            records.map(({ value, key, headers: all }) =>
              plainRecord({ value, ...(key === null ? {} : { key }), headers: all }),
            ),
          ).toEqual(want);
        }
      }),
    );
  });

  test.each([
    ["a consistency that does not exist", [0x40, 4], "consistency"],
    ["a place that says no to itself", [0x18, 0], "earliest"],
  ])("%s is refused", (_what, bytes, reason) => {
    const read = decodeReadRequest(Uint8Array.from(bytes));
    if (!isFault(read)) throw new Error("it was read");
    expect(read.what).toContain(reason);
  });
});

describe("cairn.v1 cursors", () => {
  const shown = (type: string, bytes: Uint8Array) =>
    messageType(type).toObject(messageType(type).decode(bytes), {
      longs: Number,
      enums: String,
      defaults: true,
    });

  test("commits and deletions read the same on both sides, with and without a condition", async () => {
    const conditions = fc.oneof(offsets, fc.constantFrom(null, undefined));
    await fc.assert(
      fc.property(texts, offsets, offsets, conditions, (name, offset, ttlMs, expected) => {
        const commit = { name, offset, ttlMs, expected };
        const condition = typeof expected === "number" ? { expectedOffset: expected } : {};
        const theirs = { name, offset, ttlMs, expectNone: expected === null, ...condition };
        const bytes = RPC.CommitCursor.request.encode(commit);
        expect(shown("cairn.v1.CommitCursorRequest", bytes)).toEqual(theirs);
        const read = RPC.CommitCursor.request.decode(
          theirBytes("cairn.v1.CommitCursorRequest", theirs),
        );
        expect(read).toEqual(commit);
        const deletion = { name, expectedOffset: expected ?? null };
        const deleted = RPC.DeleteCursor.request.encode(deletion);
        expect(shown("cairn.v1.DeleteCursorRequest", deleted)).toEqual({ name, ...condition });
        expect(RPC.DeleteCursor.request.decode(deleted)).toEqual(deletion);
      }),
    );
  });

  test("a commit with both conditions is refused", () => {
    const both = { name: "c", expectedOffset: 5, expectNone: true };
    const read = RPC.CommitCursor.request.decode(theirBytes("cairn.v1.CommitCursorRequest", both));
    expect(read).toMatchObject({ code: "malformed" });
  });

  test("requests for cursors and fences read the same on both sides", async () => {
    const freshness = fc.constantFrom("local" as const, "leader" as const, "linearizable" as const);
    await fc.assert(
      fc.property(texts, freshness, fc.option(texts), (name, consistency, expected) => {
        const request = { name, consistency };
        const wanted = { consistency: CONSISTENCY_OF[consistency] };
        const fetched = RPC.FetchCursor.request.encode(request);
        expect(shown("cairn.v1.FetchCursorRequest", fetched)).toEqual({ name, ...wanted });
        expect(RPC.FetchCursor.request.decode(fetched)).toEqual(request);
        const listed = RPC.ListCursors.request.encode({ prefix: name, consistency });
        expect(shown("cairn.v1.ListCursorsRequest", listed)).toEqual({ prefix: name, ...wanted });
        expect(RPC.ListCursors.request.decode(listed)).toEqual({ prefix: name, consistency });
        const place = { topic: "orders", partition: 2 };
        const fence = { token: name, expectedToken: expected, ...place };
        const fenced = RPC.Fence.request.encode(fence);
        const condition = expected === null ? {} : { expectedToken: expected };
        expect(shown("cairn.v1.FenceRequest", fenced)).toEqual({
          token: name,
          ...condition,
          ...place,
        });
        expect(RPC.Fence.request.decode(fenced)).toEqual(fence);
      }),
    );
  });
});

describe("cairn.v1.Admin", () => {
  test("a request about keys has one of the known acts", () => {
    const acts = ["list", "install", "use", "remove"] as const;
    for (const act of acts) {
      const bytes = theirBytes("cairn.v1.GossipKeysRequest", { act, key: "k" });
      expect(RPC.GossipKeys.request.decode(bytes)).toEqual({ act, key: "k" });
      expect(plain(RPC.GossipKeys.request.encode({ act, key: "k" }))).toEqual(plain(bytes));
    }
    const unknown = theirBytes("cairn.v1.GossipKeysRequest", { act: "sell" });
    expect(RPC.GossipKeys.request.decode(unknown)).toMatchObject({ code: "malformed" });
  });

  test("a request for a round trip names its end", () => {
    const bytes = theirBytes("cairn.v1.RoundTripRequest", { from: "a", to: "b" });
    expect(RPC.RoundTrip.request.decode(bytes)).toEqual({ from: "a", to: "b" });
    expect(plain(RPC.RoundTrip.request.encode({ from: "a", to: "b" }))).toEqual(plain(bytes));
    expect(RPC.RoundTrip.request.decode(new Uint8Array(0))).toMatchObject({ code: "malformed" });
  });

  test("a change of membership reads the same on both sides", async () => {
    const changes = fc.oneof(
      fc.record({
        kind: fc.constant("add" as const),
        name: texts,
        address: texts,
        asVoter: fc.boolean(),
      }),
      fc.record({ kind: fc.constantFrom("remove", "promote", "demote"), name: texts }),
      fc.record({
        kind: fc.constant("replace" as const),
        name: texts,
        withName: texts,
        withAddress: texts,
      }),
      fc.record({
        kind: fc.constant("set" as const),
        voters: fc.array(texts, { maxLength: 3 }),
        learners: fc.array(texts, { maxLength: 3 }),
      }),
    ) as fc.Arbitrary<AdminChange>;
    const theirChange = (change: AdminChange) => {
      const { kind, ...rest } = change;
      if (change.kind === "add") {
        const { name, address, asVoter } = change;
        return { add: { name, address, asLearner: !asVoter } };
      }
      return { [kind]: "name" in rest && Object.keys(rest).length === 1 ? rest.name : rest };
    };
    const type = messageType("cairn.v1.ChangeMembershipRequest");
    await fc.assert(
      fc.property(changes, (change) => {
        const read = type.toObject(type.decode(RPC.ChangeMembership.request.encode(change)), {
          defaults: true,
        });
        expect(read).toEqual(theirChange(change));
        const theirs = theirBytes("cairn.v1.ChangeMembershipRequest", theirChange(change));
        expect(RPC.ChangeMembership.request.decode(theirs)).toEqual(change);
      }),
    );
  });

  test("a request for no change at all is refused", () => {
    expect(RPC.ChangeMembership.request.decode(new Uint8Array(0))).toMatchObject({
      code: "malformed",
    });
  });
});

const heads = fc.record({
  node: texts,
  address: texts,
  clusterId: texts,
  instanceId: texts,
  term: offsets,
  baseIndex: offsets,
  framesIndex: offsets,
  lastIndex: offsets,
  lastTerm: offsets,
  startOffset: offsets,
  endOffset: offsets,
  bytes: offsets,
  hasMachine: fc.boolean(),
  founding: texts,
});
const backupMessages: fc.Arbitrary<BackupResponse> = fc.oneof(
  heads.map((head) => ({ kind: "head" as const, head })),
  blobs.map((bytes) => ({ kind: "bytes" as const, bytes })),
  fc
    .record({ name: texts, length: offsets, crc: fc.nat(0xffff_ffff) })
    .map((file) => ({ kind: "file" as const, file })),
  offsets.map((files) => ({ kind: "end" as const, end: { files } })),
);

test("a part of a backup reads the same on both sides", async () => {
  await fc.assert(
    fc.property(backupMessages, (message) => {
      const theirs = theirReading("cairn.v1.BackupResponse", RPC.Backup.response.encode(message));
      expect(Object.keys(theirs)).toEqual([message.kind]);
      const read = RPC.Backup.response.decode(theirBytes("cairn.v1.BackupResponse", theirs));
      if (isFault(read)) throw new Error(read.what);
      if (message.kind === "bytes" && read.kind === "bytes") {
        expect(plain(read.bytes)).toEqual(plain(message.bytes));
      } else expect(read).toEqual(message);
    }),
  );
});

test("a query with very many filters is malformed", () => {
  const many = (count: number) => Array.from({ length: count }, (_, at) => `n${at}`);
  const none = RPC.Query.request.decode(new Uint8Array(0)) as QueryRequest;
  const nodes = RPC.Query.request.encode({ ...none, nodes: many(257) });
  expect(RPC.Query.request.decode(nodes)).toMatchObject({ code: "malformed" });
  const tags = Object.fromEntries(many(65).map((name) => [name, "x"]));
  expect(RPC.Query.request.decode(RPC.Query.request.encode({ ...none, tags }))).toMatchObject({
    code: "malformed",
  });
});
