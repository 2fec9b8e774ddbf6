// Every decoder that faces a network, fed with bytes that were valid once and were changed since:
// none throws, whatever comes, and what one takes it takes within its bounds. CAIRN_HOSTILE_SEED
// picks other inputs.

import { readFileSync } from "node:fs";
import { describe, expect, test } from "vitest";
import { LinkDecoder } from "../../../src/adapters/peers/link-decoder.ts";
import { parseAppendBody, parseConsumeBody } from "../../../src/adapters/rest/rest-json.ts";
import { routeOf } from "../../../src/adapters/rest/rest-requests.ts";
import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, NodeId, Term, WallMs } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { LOG_START } from "../../../src/core/entries/entry.ts";
import { decodeBatch, draftOf, encodeBatch } from "../../../src/core/entries/record-batch.ts";
import {
  decodeCompressed,
  PLAIN_BYTES_MAX,
  readPacket,
} from "../../../src/core/gossip/codec/packet-codec.ts";
import { STREAM_BYTES_MAX, StreamReader } from "../../../src/core/gossip/codec/stream-codec.ts";
import { sealFrame } from "../../../src/core/log/format/frame.ts";
import { encodeDigest } from "../../../src/core/node/wire/digest-wire.ts";
import { encodeFrame } from "../../../src/core/node/wire/frame-wire.ts";
import { headCrc, RouteBytes } from "../../../src/core/node/wire/head.ts";
import { encodeRaft } from "../../../src/core/node/wire/raft-wire.ts";
import { encodeSnapshot } from "../../../src/core/node/wire/snapshot-wire.ts";
import { decodeMessage, encodeHello } from "../../../src/core/node/wire/wire.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import { withoutPauses } from "../../../src/core/state/steps.ts";
import { DECODERS, randomMessage } from "../../api/proto/messages.ts";
import { bytesOf, vectors } from "../../core/gossip/vectors.ts";
import { emptyNodeOf } from "../../core/node/wire/empty-node.ts";
import { cases } from "../../effort.ts";
import { Mutator } from "./mutations.ts";

const INPUTS = cases(5000);
const SEED = process.env["CAIRN_HOSTILE_SEED"] ?? "hostile";
const SAMPLES = 40;
const BODY_BYTES_MAX = 1 << 20;

/** Modules that DECODERS are read by. */
const PROTOBUF_CODECS = 7;

interface Target {
  /** Of a decoder's inputs. */
  readonly share?: number;
  readonly samples: readonly Uint8Array[];
  /** Throws only where it is wrong. */
  readonly read: (bytes: Uint8Array) => unknown;
}

// ---- protobuf ----

function samplesOf(name: string): Uint8Array[] {
  const prng = new Prng(`${SEED}/${name}`);
  return Array.from({ length: SAMPLES }, () => randomMessage(name, prng));
}

// ---- peers ----

const route = new RouteBytes({
  clusterId: "00112233445566778899aabbccddeeff",
  from: "n1" as NodeId,
  to: "n2" as NodeId,
});

function entryBytes() {
  const draft = draftOf([{ value: new TextEncoder().encode("an entry") }], 5 as WallMs);
  const { bytes, ...stamp } = draft;
  const place = { index: 1 as LogIndex, term: 3 as Term, prevTerm: LOG_START.term };
  const head = { ...stamp, ...place, offset: LOG_START.endOffset, bodyLength: bytes.length - 96 };
  return { ...head, frame: sealFrame(head, bytes) };
}

const index = (value: number) => value as LogIndex;
const term = (value: number) => value as Term;
const RAFT: readonly RaftMessage[] = [
  ...[true, false].map((preVote) => ({
    kind: "vote-request" as const,
    term: term(7),
    lastIndex: index(5),
    lastTerm: term(6),
    preVote,
    transfer: !preVote,
  })),
  { kind: "vote-reply", term: term(7), granted: true, preVote: false },
  {
    kind: "append-request",
    term: term(7),
    prevIndex: index(0),
    prevTerm: term(0),
    entries: [entryBytes()],
    commitIndex: index(0),
    round: 3,
  },
];

function peerFrames(): Uint8Array[] {
  const hello = {
    protocolMin: 2,
    protocolMax: 2,
    instanceId: "00".repeat(16),
    address: "10.0.0.1:8400",
    lane: "control" as const,
    awaits: true,
    clusterInfo: emptyNodeOf(route.route.clusterId),
  };
  const name = { at: { ...LOG_START, index: index(9), term: term(2) }, length: 500, crc: 7 };
  const part = { kind: "snapshot-part" as const, term: term(7), round: 1, name, position: 0 };
  return [
    encodeHello(route, hello),
    ...RAFT.map((message) => encodeRaft(route, message)),
    encodeSnapshot(route, { ...part, bytes: freeze(new Uint8Array(40)) }),
    encodeSnapshot(route, { kind: "snapshot-reply", index: index(9), crc: 7, position: 40 }),
    encodeDigest(route, {
      kind: "digest",
      firstIndex: index(5),
      lastIndex: index(9),
      digest: 7,
      asks: true,
    }),
    encodeFrame(route, { kind: "frame-request", index: index(9), term: term(2) }),
    ...(["later", "trimmed", entryBytes().frame] as const).map((frame) =>
      encodeFrame(route, { kind: "frame-reply", index: index(9), term: term(2), frame }),
    ),
  ].map((parts) => concat(parts));
}

/** Its checksum put right again: what is behind it must bear anything, too. */
function resealed(bytes: Uint8Array): Uint8Array {
  if (bytes.length < 8) return bytes;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const headLength = view.getUint16(2);
  if (headLength >= 8 && headLength <= bytes.length) view.setUint32(4, headCrc(bytes, headLength));
  return bytes;
}

function readLink(bytes: Uint8Array): void {
  const decoder = new LinkDecoder(1000);
  for (let at = 0; at < bytes.length; at += 7) {
    decoder.push(bytes.slice(at, at + 7));
    for (let frame = decoder.next(); frame !== null; frame = decoder.next()) {
      if ("kind" in frame) return;
      expect(frame.length).toBeLessThanOrEqual(1000);
    }
  }
}

const framed = (frame: Uint8Array) => {
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, frame.length);
  return concat([length, frame]);
};

// ---- gossip, bodies, REST ----

const byTransport = (transport: "udp" | "tcp") =>
  vectors.messages.filter((each) => each.transport === transport).map(({ hex }) => bytesOf(hex));

function readStream(bytes: Uint8Array): void {
  expect(bytes.length).toBeLessThan(STREAM_BYTES_MAX);
  const reader = new StreamReader();
  for (let at = 0; at < bytes.length; at += 97) reader.take(bytes.slice(at, at + 97));
}

const json = (value: unknown) => Buffer.from(JSON.stringify(value));

const TARGETS: Readonly<Record<string, Target>> = {
  ...Object.fromEntries(
    Object.entries(DECODERS).map(([name, read]): [string, Target] => [
      name,
      { read, samples: samplesOf(name), share: PROTOBUF_CODECS / Object.keys(DECODERS).length },
    ]),
  ),
  "a record batch": {
    read: decodeBatch,
    samples: [1, 3, 40].map((count) =>
      encodeBatch(
        Array.from({ length: count }, (_, at) => ({
          value: new Uint8Array(at),
          key: new Uint8Array(2),
          headers: [{ name: "h", value: new Uint8Array(1) }],
        })),
      ),
    ),
  },
  "a peer's frame": {
    read: (bytes) => decodeMessage(freeze(bytes), BODY_BYTES_MAX),
    samples: peerFrames(),
  },
  "a peer's frame with its checksum put right": {
    read: (bytes) => decodeMessage(freeze(resealed(bytes)), BODY_BYTES_MAX, route),
    samples: peerFrames(),
  },
  "a peer's stream": { read: readLink, samples: peerFrames().map(framed) },
  "a gossip packet": { read: (bytes) => readPacket(freeze(bytes)), samples: byTransport("udp") },
  "a gossip stream": { read: readStream, samples: byTransport("tcp") },
  "compressed gossip": {
    read: (bytes) => {
      const plain = decodeCompressed(freeze(bytes), PLAIN_BYTES_MAX);
      if (typeof plain !== "string") expect(plain.length).toBeLessThanOrEqual(PLAIN_BYTES_MAX);
    },
    samples: vectors.lzw.map(({ lzw }) => bytesOf(lzw)),
  },
  "a REST body": {
    read: (bytes) => [
      withoutPauses(parseAppendBody(Buffer.from(bytes), "json")),
      parseConsumeBody(Buffer.from(bytes)),
    ],
    samples: [json({ record: { value: "aGVsbG8=" } }), json({ offset: 12 })],
  },
  "a REST target": {
    read: (bytes) => routeOf("GET", Buffer.from(bytes).toString("latin1")),
    samples: [Buffer.from("/records?from=0&limit=10"), Buffer.from("/records/12")],
  },
};

describe("the list of what is sent", () => {
  const files = [
    "log/v1/log",
    ...["log", "admin", "topics", "groups", "transactions"].map((name) => `cairn/v1/${name}`),
  ];

  test.each(files)("has every request of proto/%s.proto", (file) => {
    const text = readFileSync(`proto/${file}.proto`, "utf8");
    const scope = /^package ([\w.]+);/m.exec(text)?.[1] ?? "";
    const requests = [...text.matchAll(/^ {2}rpc \w+\((?:stream )?(\w+)\)/gm)];
    const missing = requests
      .map(([, name]) => `${scope}.${name}`)
      .filter((name) => !DECODERS[name]);
    expect(requests.length).toBeGreaterThan(0);
    expect(missing).toEqual([]);
  });
});

describe("whatever is sent", () => {
  test.each(Object.entries(TARGETS))(
    "as %s, its decoder does not throw",
    (name, { samples, read, share = 1 }) => {
      expect(samples.length).toBeGreaterThan(0);
      for (const sample of samples) read(Uint8Array.from(sample));
      const mutator = new Mutator(`${SEED}/${name}`, samples);
      for (let tried = 0; tried < INPUTS * share; tried++) {
        const bytes = mutator.next();
        const sent = Buffer.from(bytes).toString("hex");
        try {
          read(bytes);
        } catch (error) {
          throw new Error(`${name}: these bytes made it throw: ${sent}`, { cause: error });
        }
      }
    },
  );
});
