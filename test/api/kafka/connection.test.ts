// Order, back-pressure and limits of connections, with handlers that the test completes.

import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { Broker } from "../../../src/api/kafka/broker/broker.ts";
import {
  type BrokerContext,
  type KafkaCall,
  serve,
} from "../../../src/api/kafka/broker/handler.ts";
import { forAnyone } from "../../../src/api/kafka/broker/rights.ts";
import { decodeResponse, encodeRequest } from "../../../src/api/kafka/protocol/client-messages.ts";
import {
  ApiVersions,
  Metadata,
  SaslAuthenticate,
  SaslHandshake,
} from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch, Produce } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api } from "../../../src/api/kafka/protocol/schema.ts";
import { ResponseMemory } from "../../../src/api/service/memory/responses.ts";
import { Slices } from "../../../src/api/service/slices.ts";
import { concat, readU32 } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";

const LIMITS = {
  requestBytesMax: 100_000,
  arrivingBytesMax: 400_000,
  runningBytesMax: 60_000,
  pipelinedMax: 3,
  authenticationMsMax: 10,
  receiveMsMax: 20,
  idleMsMax: 30,
  ageMsMax: 0,
};

const LOGIN = { user: "ann", isFromLog: false, isRevoked: () => false };

const frameOf = (api: Api, correlationId: number, request = {}, version = api.versions[1]) =>
  concat(encodeRequest(api, { version, correlationId, clientId: "probe" }, request));
const produce = (id: number, bytes = 0) =>
  frameOf(Produce, id, { topicData: [{ partitionData: [{ records: new Uint8Array(bytes) }] }] });

function setUp(handlerMs = 0, limits: Partial<typeof LIMITS> = {}, sliceItemsMax?: number) {
  const timers: (() => void)[] = [];
  const calls = new Map<number, KafkaCall & { resolve(reply: object | null): void }>();
  const handle = (_: unknown, call: KafkaCall) =>
    new Promise<object | null>((resolve) =>
      calls.set(Number(call.caller.origin.requestId), { ...call, resolve }),
    );
  const reasons: string[] = [];
  let now = 0;
  const inFlight = { isCrowded: false };
  const users = { areCurrent: true };
  const memory = new ResponseMemory(320_000, { now: () => now as Instant });
  const slices = new Slices(
    { now: () => now as Instant },
    (task) => timers.push(task),
    sliceItemsMax,
  );
  const broker = new Broker(
    {
      service: { node: { inFlight, memory }, status: () => null, slices },
      clock: { now: () => now + 1000 * handlerMs * calls.size },
      after: (_: number, task: () => void) => timers.push(task),
    } as unknown as BrokerContext,
    { ...LIMITS, ...limits },
    {
      passwords: {
        mechanisms: ["PLAIN"],
        isCurrent: async () => users.areCurrent,
        begin: () => async (token) => ({ kind: "accepted", token, login: LOGIN }),
      },
      watcher: null,
      disconnected: (_, why) => void reasons.push(why),
      failed: (error) => expect.unreachable(`${error}`),
    },
    [serve(Produce, forAnyone(), handle, { isPipelined: true }), serve(Fetch, forAnyone(), handle)],
  );
  return {
    calls,
    reasons,
    timers,
    users,
    inFlight,
    memory,
    begun: () => [...calls.keys()],
    complete(id: number, reply: object | null = {}) {
      calls.get(id)?.resolve(reply);
      return setImmediate();
    },
    expireAt(ms: number) {
      now = 1000 * ms;
      broker.expire();
    },
    open(chunks: Uint8Array[], subject: string | null = "ann") {
      const socket = {
        frames: [] as Uint8Array[],
        isPaused: false,
        isClosed: false,
        hasRoom: true,
      };
      const connection = broker.accept(
        { host: "", port: 0, subject },
        {
          write: (parts) => socket.frames.push(concat(parts).subarray(4)) > 0 && socket.hasRoom,
          setPaused: (isPaused) => Object.assign(socket, { isPaused }),
          close: () => Object.assign(socket, { isClosed: true }),
        },
      );
      for (const chunk of chunks) connection.received(chunk);
      return Object.assign(socket, {
        connection,
        answered: () => socket.frames.map((frame) => readU32(frame, 0)),
      });
    },
  };
}

test("appends overlap, other requests run alone, and responses keep the order", async () => {
  const { open, begun, complete } = setUp();
  const bytes = concat([produce(1), produce(2), produce(3), frameOf(Fetch, 4), produce(5)]);
  const socket = open([...bytes].map((byte) => Uint8Array.of(byte)));
  await complete(3);
  await complete(2, null);
  expect([begun(), socket.answered(), socket.isPaused]).toEqual([[1, 2, 3], [], true]);
  await complete(1);
  expect([begun(), socket.answered(), socket.isPaused]).toEqual([[1, 2, 3, 4], [1, 3], false]);
});

test("no append overtakes one that is decoded in slices", async () => {
  const { open, begun, complete, timers } = setUp(0, {}, 20);
  const long = frameOf(Produce, 2, { topicData: [{ partitionData: Array(30).fill({}) }] });
  const socket = open([produce(1), long, produce(3)]);
  await complete(1);
  expect([begun(), timers.length]).toEqual([[1], 1]);
  timers.shift()?.();
  await setImmediate();
  await complete(2);
  expect([begun(), socket.answered()]).toEqual([
    [1, 2, 3],
    [1, 2],
  ]);
});

test("a long response is encoded in slices, and the next one waits for it", async () => {
  const { open, complete, timers } = setUp(0, {}, 20);
  const socket = open([produce(1), produce(2)]);
  await complete(1, { responses: Array(30).fill({ name: "t" }) });
  await complete(2);
  expect(socket.answered()).toEqual([]);
  timers.shift()?.();
  await setImmediate();
  expect(socket.answered()).toEqual([1, 2]);
  const { response } = decodeResponse(Produce, Produce.versions[1], socket.frames[0] as Uint8Array);
  expect(response.responses).toHaveLength(30);
});

test("a member that may lack a user begins no login", async () => {
  const { open, users } = setUp();
  users.areCurrent = false;
  const socket = open([frameOf(SaslHandshake, 1, { mechanism: "PLAIN" })], null);
  await setImmediate();
  expect([socket.answered(), socket.isClosed]).toEqual([[], true]);
});

test("a stop lets a login finish, but only one that has begun", async () => {
  const { open } = setUp();
  const [silent, socket] = [
    open([], null),
    open([frameOf(SaslHandshake, 1, { mechanism: "PLAIN" })], null),
  ];
  await setImmediate();
  for (const { connection } of [silent, socket]) connection.finish();
  expect([silent.isClosed, socket.isClosed]).toEqual([true, false]);
  socket.connection.received(frameOf(SaslAuthenticate, 2));
  await setImmediate();
  expect([socket.answered(), socket.isClosed]).toEqual([[1, 2], true]);
});

test("no request begins while the client does not read", async () => {
  const { open, begun, complete } = setUp();
  const socket = open([frameOf(Fetch, 1), frameOf(Fetch, 2)]);
  socket.hasRoom = false;
  await complete(1);
  expect(begun()).toEqual([1]);
  socket.connection.drained();
  expect(begun()).toEqual([1, 2]);
});

test("fetches are shortened while unread responses fill the memory, and an idle client is closed to free it", async () => {
  const { open, memory, complete, expireAt } = setUp(0, { idleMsMax: 1000 });
  const response = { responses: [{ partitions: [{ records: [new Uint8Array(100_000)] }] }] };
  const deaf = [1, 2].map((id) => Object.assign(open([frameOf(Fetch, id)]), { hasRoom: false }));
  await complete(1, response);
  expireAt(21);
  expect(memory.isShort).toBe(false);
  await complete(2, response);
  expect(memory.isShort).toBe(true);
  expect(deaf.map(({ isClosed }) => isClosed)).toEqual([false, false]);
  expireAt(50);
  expect(deaf.map(({ isClosed }) => isClosed)).toEqual([true, false]);
  expect(memory.isShort).toBe(false);
});

test("slow requests leave the event loop to others in between", () => {
  const { open, begun, timers } = setUp(30);
  open([produce(1), produce(2), produce(3)]);
  expect(begun()).toEqual([1]);
  timers.shift()?.();
  expect(begun()).toEqual([1, 2]);
});

test("only appends wait while the node is crowded", () => {
  const { open, begun, timers, inFlight } = setUp();
  inFlight.isCrowded = true;
  open([produce(1)]);
  open([frameOf(Fetch, 2)]);
  inFlight.isCrowded = false;
  timers.shift()?.();
  expect(begun()).toEqual([2, 1]);
});

test.each([7, 50, 5000])("chunks of %i bytes may all arrive in the same memory", async (size) => {
  const { open, begun, complete } = setUp();
  const bytes = concat([produce(1, 6000), frameOf(Fetch, 2), produce(3, 100), produce(4, 20_000)]);
  const { connection } = open([]);
  for (let at = 0; at < bytes.length; at += size) {
    const chunk = bytes.slice(at, at + size);
    connection.received(chunk);
    chunk.fill(0xff);
  }
  for (const id of [1, 2]) await complete(id);
  expect(begun()).toEqual([1, 2, 3, 4]);
});

test("hanging up cancels a fetch, but none of the appends that were sent", async () => {
  const { open, calls, complete } = setUp();
  open([frameOf(Fetch, 9)]).connection.ended();
  const ids = [1, 2, 3, 4, 5];
  const socket = open(ids.map((id) => produce(id)));
  socket.connection.ended();
  for (const id of ids) await complete(id, null);
  expect([...calls.values()].map(({ caller }) => caller.isGone)).toEqual([
    true,
    ...ids.map(() => false),
  ]);
  expect(socket.isClosed).toBe(true);
});

test("a stalled request holds up no other, and ends at its timeout", () => {
  const { open, begun, expireAt } = setUp();
  const stalled = Array.from({ length: 50 }, () => open([produce(1, 90_000).subarray(0, 100)]));
  open([produce(2, 90_000)]);
  expect(begun()).toEqual([2]);
  expireAt(21);
  expect(stalled.filter(({ isClosed }) => !isClosed)).toEqual([]);
});

test("large appends take turns, but wait neither for huge ones nor for fetches", async () => {
  const { open, begun, complete, expireAt } = setUp(0, { requestBytesMax: 1e7 });
  const topics = [{ partitions: Array.from({ length: 2500 }, () => ({})) }];
  for (const frame of [produce(1, 3e6), produce(2, 3e6), frameOf(Fetch, 3, { topics })])
    open([frame]);
  for (const id of [4, 5]) open([produce(id, 40_000)]);
  open([produce(6, 17_000)]).connection.close();
  const waiting = open([produce(7, 17_000)]);
  open([produce(8)]);
  expect(begun()).toEqual([1, 3, 4, 5, 8]);
  // The wait is not the client's fault.
  expireAt(21);
  await complete(5);
  await complete(1);
  expect([waiting.isClosed, begun()]).toEqual([false, [1, 3, 4, 5, 8, 7, 2]]);
});

test("a request that cannot begin gives up its place", async () => {
  const { open, begun, complete } = setUp();
  open([produce(1, 90_000)]);
  const deaf = open([produce(2), produce(3, 90_000)]);
  open([produce(4, 90_000)]);
  deaf.hasRoom = false;
  await complete(2);
  await complete(1);
  expect(begun()).toEqual([1, 2, 4]);
});

test("slow clients keep half of the memory while others wait, and the oldest finish", () => {
  const { open, begun, expireAt } = setUp(0, { receiveMsMax: 1e4, idleMsMax: 1e4 });
  const frame = produce(1, 90_000);
  const slow = Array.from({ length: 3 }, () => open([frame.subarray(0, 10_000)]));
  const closed = () => slow.map(({ isClosed }) => isClosed);
  expireAt(2000);
  expect(closed()).toEqual([false, false, false]);
  const healthy = open([produce(2, 20_000)]);
  expect([healthy.isPaused, begun()]).toEqual([true, []]);
  expireAt(3000);
  expect([closed(), healthy.isPaused, begun()]).toEqual([[false, true, true], false, [2]]);
  slow[0]?.connection.received(frame.subarray(10_000));
  expect(begun()).toEqual([2, 1]);
});

test("all requests arrive, however their pieces interleave and whoever hangs up", async () => {
  for (let seed = 0; seed < 20; seed++) {
    const prng = new Prng(`uploads ${seed}`);
    const { open, begun, complete } = setUp(0, { arrivingBytesMax: 100_000 });
    const clients = Array.from({ length: 8 }, (_, nth) => {
      const ids = [3 * nth, 3 * nth + 1, 3 * nth + 2];
      const rest = concat(ids.map((id) => produce(id, prng.pick([100, 20_000, 90_000]))));
      return { socket: open([]), ids, rest };
    });
    const missing = () =>
      clients
        .flatMap(({ socket, ids }) => (socket.isClosed ? [] : ids))
        .filter((id) => !begun().includes(id));
    for (let step = 0; step < 5000 && missing().length > 0; step++) {
      const client = prng.pick(clients);
      if (prng.chance(1, 200)) client.socket.connection.close();
      else if (prng.chance(1, 5)) await complete(prng.pick(client.ids));
      else if (!client.socket.isPaused) {
        const bytes = prng.pick([3, 500, 30_000]);
        client.socket.connection.received(client.rest.subarray(0, bytes));
        client.rest = client.rest.subarray(bytes);
      }
    }
    expect(missing(), `seed ${seed}`).toEqual([]);
  }
});

test.each([
  ["too large", produce(1, 100_000).subarray(0, 4), "ann"],
  ["empty", new Uint8Array(4), "ann"],
  ["of an API without a handler", frameOf(Metadata, 1), "ann"],
  ["of an old version", frameOf(Produce, 1, {}, 2), "ann"],
  ["not authenticated", produce(1), null],
  ["large and not authenticated", produce(1, 17_000).subarray(0, 4), null],
])(
  "a request that is %s closes the connection, and none after it begins",
  async (_, frame, subject) => {
    const { open, begun } = setUp();
    const socket = open([concat([frame, produce(2)])], subject);
    await setImmediate();
    expect([socket.isClosed, begun()]).toEqual([true, []]);
  },
);

test.each([
  [
    3,
    /^the client "probe" sent Fetch 3, but only versions 4 to \d+ .*2\.4 or later, or upgrade it$/,
  ],
  [99, /^the client "probe" sent Fetch 99, .*set its Kafka version to 4\.0/],
])("the refusal of Fetch %i names the client and the remedy", async (version, expected) => {
  const { open, reasons } = setUp();
  open([frameOf(Fetch, 1, {}, version)]);
  await setImmediate();
  expect(reasons).toEqual([expect.stringMatching(expected)]);
});

test("unauthenticated and idle connections time out, and waiting ones do not", () => {
  const { open, expireAt } = setUp();
  const sockets = [open([], null), open([]), open([frameOf(Fetch, 1)])];
  expireAt(11);
  expect(sockets.map(({ isClosed }) => isClosed)).toEqual([true, false, false]);
  expireAt(31);
  expect(sockets.map(({ isClosed }) => isClosed)).toEqual([true, true, false]);
});

test("ApiVersions announces the handlers, and tells a newer client what to ask", async () => {
  const { frames } = setUp().open(
    [frameOf(ApiVersions, 1, {}, 99), frameOf(ApiVersions, 2, {}, 0)],
    null,
  );
  await setImmediate();
  expect(frames.map((frame) => decodeResponse(ApiVersions, 0, frame).response)).toMatchObject([
    { errorCode: ERROR.unsupportedVersion, apiKeys: [{ apiKey: 18, maxVersion: 4 }] },
    { errorCode: 0, apiKeys: [0, 1, 17, 18, 36].map((apiKey) => ({ apiKey })) },
  ]);
});
