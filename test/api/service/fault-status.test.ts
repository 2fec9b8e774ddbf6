// The gRPC status of each fault, and the messages that clients of log.v1 compare.

import { Metadata } from "@grpc/grpc-js";
import { describe, expect, test } from "vitest";
import { grpcStatusOf, statusForClient } from "../../../src/adapters/grpc/grpc-status.ts";
import { type RpcStatus, rpcStatus } from "../../../src/api/proto/rpc-status.ts";
import { reasonOf, statusOf } from "../../../src/api/service/fault-status.ts";
import { type Fault, type FaultCode, isFault } from "../../../src/core/base/faults.ts";
import type { NodeId, Offset, PartitionId } from "../../../src/core/base/ids.ts";

const end = 9 as Offset;
const start = 2 as Offset;

/** One of each; a fault that is added to the union does not compile until it is here. */
const faults: { readonly [Code in FaultCode]: Extract<Fault, { code: Code }> } = {
  "not-leader": { code: "not-leader", leader: "n2" as NodeId, address: "127.0.0.1:8402" },
  "other-cluster": { code: "other-cluster", cluster: "a1", expected: "b2" },
  overloaded: { code: "overloaded", what: "appends", retryAfterMs: 1250 },
  "outcome-unknown": { code: "outcome-unknown" },
  "offset-out-of-range": {
    code: "offset-out-of-range",
    offset: 12,
    startOffset: start,
    endOffset: end,
  },
  "sequence-gap": { code: "sequence-gap", expected: 3, sequence: 5 },
  "producer-fenced": { code: "producer-fenced", epoch: 1, currentEpoch: 2 },
  "duplicate-forgotten": { code: "duplicate-forgotten", sequence: 4 },
  "end-offset-mismatch": { code: "end-offset-mismatch", expected: 3, endOffset: end },
  "fenced-off": { code: "fenced-off" },
  "idempotency-key-reused": { code: "idempotency-key-reused", partition: 0, offset: end },
  "unknown-producer": { code: "unknown-producer", transactionalId: "copier" },
  "transaction-state": { code: "transaction-state", what: "no transaction is open" },
  "change-refused": { code: "change-refused", what: "no member is named z" },
  "backup-ended": { code: "backup-ended", what: "the disk is full" },
  "cursor-mismatch": { code: "cursor-mismatch", expected: 3, offset: start },
  "cursor-not-found": { code: "cursor-not-found", name: "mailer" },
  "unknown-topic": { code: "unknown-topic", topic: "orders" },
  "unknown-partition": {
    code: "unknown-partition",
    topic: "orders",
    partition: 3,
    partitions: 3,
  },
  "topic-deleted": { code: "topic-deleted", topic: "orders" },
  "topic-exists": { code: "topic-exists", topic: "Orders", existing: "orders" },
  "invalid-topic": { code: "invalid-topic", topic: "", what: "a topic needs a name" },
  "too-many-partitions": { code: "too-many-partitions", partitions: 2000, partitionsMax: 1000 },
  "feature-unavailable": { code: "feature-unavailable", level: 1, nodes: "n2" },
  "unknown-member": { code: "unknown-member", member: "m1" },
  "instance-replaced": { code: "instance-replaced", instance: "worker-1" },
  "old-generation": { code: "old-generation", generation: 4, current: 5 },
  "partition-not-owned": { code: "partition-not-owned", partition: 3 as PartitionId },
  "group-in-use": { code: "group-in-use", group: "billing" },
  "group-not-found": { code: "group-not-found", group: "billing" },
  "rebalance-in-progress": { code: "rebalance-in-progress" },
  "protocol-mismatch": {
    code: "protocol-mismatch",
    what: "no protocol is known to all members of billing",
  },
  "record-too-large": { code: "record-too-large", bytes: 2_000_000, bytesMax: 1_048_576 },
  malformed: { code: "malformed", what: "ProduceRequest, byte 0: field 1 is missing" },
  "permission-denied": {
    code: "permission-denied",
    subject: "nobody",
    action: "produce",
    object: "*",
  },
  unauthenticated: { code: "unauthenticated", what: "no transport security being used" },
  "not-serving": { code: "not-serving", state: "opening" },
  "disk-failed": { code: "disk-failed", operation: "sync", message: "EIO" },
  "disk-full": { code: "disk-full" },
  damaged: { code: "damaged", file: "00.store", position: 128, what: "checksum" },
  "store-unavailable": { code: "store-unavailable", object: "a/7/9-b", what: "timeout" },
  cancelled: { code: "cancelled" },
  "deadline-exceeded": { code: "deadline-exceeded" },
};

/** What the trailer of a fault says, read back. */
function detailsOf(fault: Fault, { metadata } = grpcStatusOf(fault)): RpcStatus {
  const [bytes] = metadata.get("grpc-status-details-bin");
  const status = rpcStatus.decode(bytes as Buffer);
  if (isFault(status)) throw new Error(status.what);
  return status;
}

describe("the status of a fault", () => {
  test("has the gRPC code and the retry delay that clients rely on", () => {
    const byCode: Record<number, string[]> = {};
    const delaysMs: Record<string, number> = {};
    for (const fault of Object.values(faults)) {
      const { code, retryAfterMs } = statusOf(fault);
      byCode[code] = [...(byCode[code] ?? []), fault.code];
      if (retryAfterMs !== null) delaysMs[fault.code] = retryAfterMs;
    }
    expect(byCode).toEqual({
      1: ["cancelled"],
      2: ["outcome-unknown"],
      3: ["invalid-topic", "too-many-partitions", "record-too-large", "malformed"],
      4: ["deadline-exceeded"],
      5: [
        "cursor-not-found",
        "unknown-topic",
        "unknown-partition",
        "topic-deleted",
        "unknown-member",
        "group-not-found",
      ],
      6: ["duplicate-forgotten", "topic-exists"],
      7: ["permission-denied"],
      8: ["overloaded", "disk-full"],
      9: [
        "not-leader",
        "other-cluster",
        "producer-fenced",
        "fenced-off",
        "idempotency-key-reused",
        "unknown-producer",
        "transaction-state",
        "change-refused",
        "feature-unavailable",
        "old-generation",
        "partition-not-owned",
        "group-in-use",
        "protocol-mismatch",
      ],
      10: [
        "sequence-gap",
        "end-offset-mismatch",
        "backup-ended",
        "cursor-mismatch",
        "instance-replaced",
        "rebalance-in-progress",
      ],
      13: ["disk-failed"],
      14: ["not-serving", "store-unavailable"],
      15: ["damaged"],
      16: ["unauthenticated"],
      404: ["offset-out-of-range"],
    });
    expect(delaysMs).toEqual({
      overloaded: 1250,
      "not-serving": 250,
      "store-unavailable": 500,
      "disk-full": 5000,
    });
  });

  test.each(Object.values(faults))(
    "$code carries its reason and facts in an ErrorInfo",
    (fault) => {
      const status = detailsOf(fault);
      const { code, ...facts } = fault;
      const info = status.details.find((detail) => detail.kind === "error-info");
      expect(info).toEqual({
        kind: "error-info",
        reason: reasonOf(code),
        domain: "cairnlog",
        metadata: Object.fromEntries(Object.entries(facts).map(([name, v]) => [name, String(v)])),
      });
      expect(status.code).toBe(statusOf(fault).code);
      expect(status.message).toBe(statusOf(fault).message);
    },
  );

  test("for an offset outside of the log has exactly the text that clients of log.v1 expect", () => {
    const fault = faults["offset-out-of-range"];
    const { code, details } = grpcStatusOf(fault);
    expect({ code, details }).toEqual({ code: 404, details: "offset out of range: 12" });
    expect(detailsOf(fault).details[0]).toEqual({
      kind: "localized-message",
      locale: "en-US",
      message: "The requested offset is outside of the log: 12",
    });
  });

  test("for a denied subject is PERMISSION_DENIED, with subject, action and object", () => {
    const { code, details } = grpcStatusOf(faults["permission-denied"]);
    expect({ code, details }).toEqual({ code: 7, details: "nobody not permitted to produce to *" });
  });

  test("of a follower names the leader in a trailer", () => {
    const { metadata } = grpcStatusOf(faults["not-leader"]);
    expect(metadata.get("cairn-leader")).toEqual(["127.0.0.1:8402"]);
  });

  test("of a node without a leader is UNAVAILABLE, has a delay and no trailer", () => {
    const fault: Fault = { code: "not-leader", leader: null, address: null };
    const { code, metadata } = grpcStatusOf(fault);
    expect(code).toBe(14);
    expect(metadata.get("cairn-leader")).toEqual([]);
    expect(detailsOf(fault).details).toContainEqual({ kind: "retry-info", retryDelayMs: 100 });
  });

  test("leaves out a leader's address that is not valid in a header", () => {
    const leader = "n2" as NodeId;
    const { metadata } = grpcStatusOf({ code: "not-leader", leader, address: "höst:1\r\n" });
    expect(metadata.get("cairn-leader")).toEqual([]);
  });

  test("of an overloaded node has a retry delay", () => {
    expect(detailsOf(faults.overloaded).details).toContainEqual({
      kind: "retry-info",
      retryDelayMs: 1250,
    });
  });
});

describe("an offset outside of the log", () => {
  const fault = faults["offset-out-of-range"];
  const codesFor = (path: string, userAgent: string) => {
    const client = new Metadata();
    client.set("user-agent", userAgent);
    const status = statusForClient(grpcStatusOf(fault, "id-1"), path, client);
    const metadata = status.metadata ?? new Metadata();
    expect(metadata.get("x-request-id")).toEqual(["id-1"]);
    const details = detailsOf(fault, { ...grpcStatusOf(fault), metadata });
    expect(details.details).toHaveLength(2);
    return [status.code, details.code];
  };

  test.each(["grpc-python/1.62.1 grpc-c/39", "grpc-java-netty/1.62.2", "tonic/0.12", ""])(
    "is OUT_OF_RANGE where gRPC does not pass on 404: %s",
    (userAgent) => expect(codesFor("/cairn.v1.Log/Read", userAgent)).toEqual([11, 11]),
  );

  test.each(["shop grpc-go/1.62.0", "grpc-node-js/1.14.7", "grpc-dotnet/2.60.0"])(
    "is 404 for programs that rely on it: %s",
    (userAgent) => expect(codesFor("/cairn.v1.Log/Read", userAgent)).toEqual([404, 404]),
  );

  test("is 404 for all clients of log.v1", () => {
    expect(codesFor("/log.v1.Log/Consume", "grpc-python/1.62.1")).toEqual([404, 404]);
  });
});

test.each(["a", "😀"])("the trailers about a long name of %s fit into 8 KiB", (letter) => {
  const { details, metadata } = grpcStatusOf({ code: "unknown-topic", topic: letter.repeat(3000) });
  const trailers = encodeURI(details) + JSON.stringify(metadata.toHttp2Headers());
  expect(details).toContain(`no topic is named ${letter}`);
  expect(trailers.length).toBeLessThan(7000);
});
