// A client that has made no call for a long time. test/suites/idle does this with real processes.

import { InternalChannel } from "@grpc/grpc-js/build/src/internal-channel.js";
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { connect } from "../../src/client/client.ts";
import { ProgramTime } from "../../src/client/client-time.ts";
import { Channel } from "../../src/client/connection/channel.ts";
import { startCluster } from "../../src/exports/testing.ts";

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Returns a function that does to the channels what grpc-js does after 30 idle minutes. */
function watchChannels() {
  const asked = vi.spyOn(InternalChannel.prototype, "getConnectivityState");
  return () => {
    const channels = new Set(asked.mock.contexts as { enterIdle(): void }[]);
    expect(channels.size).toBeGreaterThan(0);
    for (const channel of channels) channel.enterIdle();
  };
}

async function clientOf(nodes: number) {
  const cluster = await startCluster({ nodes });
  const client = connect({ addresses: cluster.addresses });
  onTestFinished(async () => {
    client.close();
    await cluster.stop();
  });
  await client.createTopic("orders");
  return { cluster, client, orders: client.topic("orders") };
}

test("connects again each time that grpc-js has put its channels to rest", async () => {
  const rest = watchChannels();
  const { orders } = await clientOf(1);
  for (let offset = 0; offset < 3; offset++) {
    rest();
    expect(await orders.append([{ value: "a" }])).toMatchObject([{ offset }]);
  }
});

test("finds the next leader through a channel that has rested", async () => {
  const rest = watchChannels();
  const { cluster, orders } = await clientOf(3);
  await orders.append([{ value: "a" }]);
  rest();
  await cluster.kill(await cluster.leader());
  expect(await orders.append([{ value: "b" }])).toMatchObject([{ offset: 1 }]);
});

test("opens its session again after a rest, also if the machine slept", async () => {
  const { client } = await clientOf(1);
  const calls = vi.spyOn(Channel.prototype, "call");
  const opened = async () => {
    await client.transaction((tx) => tx.topic("orders").append([{ value: "a" }]));
    return calls.mock.calls.filter(([path]) => path.endsWith("/OpenSession")).length;
  };
  expect([await opened(), await opened()]).toEqual([1, 1]);
  vi.spyOn(ProgramTime.prototype, "wallNow").mockReturnValue(Date.now() + 300_000);
  expect([await opened(), await opened()]).toEqual([2, 2]);
});

test("its clock runs on while nothing uses it, so a long alarm is not late", () => {
  vi.useFakeTimers({ toFake: ["performance", "setTimeout", "setInterval", "clearInterval"] });
  const [time, act] = [new ProgramTime(), vi.fn()];
  const begun = time.now();
  time.alarm(600_000, act);
  vi.advanceTimersByTime(599_999);
  expect(act).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(act).toHaveBeenCalledOnce();
  vi.advanceTimersByTime(3_000_000);
  expect(time.now() - begun).toBe(3_600_000);
  time.end();
});
