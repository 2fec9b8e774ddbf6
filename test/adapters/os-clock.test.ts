// What only a real event loop can show: before an alarm, the waiting messages are read.

import { connect, createServer, type Server, type Socket } from "node:net";
import { afterEach, beforeEach, describe, expect, test } from "vitest";

import { OsClock } from "../../src/adapters/os-clock.ts";
import type { Instant } from "../../src/core/base/ids.ts";
import { until } from "./peers/peer-end.ts";

describe("the clock of a paused process", () => {
  let server: Server;
  let clock: OsClock;
  let received: string[];
  /**
   * Two connections within this process; what is written to the near end is read at the far one.
   */
  const near: Socket[] = [];
  const far: Socket[] = [];

  beforeEach(async () => {
    received = [];
    clock = new OsClock();
    clock.attach({ alarm: () => void received.push("alarm") });
    server = createServer((socket) => void far.push(socket));
    await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
    const { port } = server.address() as { port: number };
    for (const name of ["first", "second"]) {
      near.push(connect({ port, host: "127.0.0.1" }));
      await until(() => far.length === near.length);
      far.at(-1)?.on("data", () => void received.push(name));
    }
  });
  afterEach(() => {
    for (const socket of [...near.splice(0), ...far.splice(0)]) socket.destroy();
    server.close();
    clock.close();
  });

  const inMillis = (ms: number): Instant => (clock.now() + ms * 1000) as Instant;
  /** Stops the event loop, as a pause of the process does. */
  const pauseUntil = (at: Instant): void => {
    while (clock.now() < at);
  };

  test("handles a message that came during the pause before its alarm", async () => {
    clock.wakeAt(inMillis(3));
    near[0]?.write("x");
    pauseUntil(inMillis(8));
    await until(() => received.includes("alarm"));
    expect(received).toEqual(["first", "alarm"]);
  });

  test("reports at once that an alarm is due, and lets the messages be handled first", async () => {
    clock.close();
    clock = new OsClock();
    // As a node does after each turn.
    const fellDue = () => {
      received.push("due");
      clock.wakeAt(at);
    };
    clock.attach({ alarm: () => void received.push("alarm"), fellDue });
    // After an immediate the loop runs its timers next, and only then polls.
    await new Promise(setImmediate);
    const at = inMillis(200);
    clock.wakeAt(at);
    near[0]?.write("x");
    pauseUntil(inMillis(210));
    await until(() => received.includes("alarm"));
    expect(received).toEqual(["due", "first", "alarm"]);
  });

  test("runs what was gathered once, before the turn", async () => {
    const run = () => void received.push("gathered");
    clock.beforeTurn(run);
    clock.beforeTurn(run);
    expect(received).toEqual([]);
    await until(() => received.includes("alarm"));
    expect(received).toEqual(["gathered", "alarm"]);
  });

  test("runs it also before the turn of a due alarm, and when it is closed", async () => {
    clock.close();
    clock.beforeTurn(() => void received.push("after the end"));
    clock = new OsClock();
    const fellDue = () => {
      received.push("due");
      clock.wakeAt(inMillis(60_000));
    };
    clock.attach({ alarm: () => void received.push("alarm"), fellDue });
    clock.wakeAt(inMillis(-5));
    clock.beforeTurn(() => void received.push("gathered"));
    await until(() => received.includes("due"));
    clock.beforeTurn(() => void received.push("at the end"));
    clock.close();
    expect(received).toEqual(["after the end", "gathered", "due", "at the end"]);
  });

  test("handles it before an alarm that was already due when it was set", async () => {
    far[0]?.on("data", () => {
      // Inside the poll phase: what comes now is found by the next poll only.
      near[1]?.write("x");
      clock.wakeAt(inMillis(-5));
    });
    near[0]?.write("x");
    await until(() => received.includes("alarm"));
    expect(received).toEqual(["first", "second", "alarm"]);
  });

  test("handles it before a wake-up that would run an overdue alarm", async () => {
    far[0]?.on("data", () => {
      clock.wakeAt(inMillis(1));
      clock.wakeSoon();
      near[1]?.write("x");
      pauseUntil(inMillis(3));
    });
    near[0]?.write("x");
    await until(() => received.includes("alarm"));
    expect(received).toEqual(["first", "second", "alarm"]);
  });

  /** Both ends' messages are ready before the loop polls. */
  const writeBoth = async (): Promise<void> => {
    for (const socket of far) socket.on("data", () => clock.wakeSoon());
    for (const socket of near) socket.write("x");
    pauseUntil(inMillis(5));
    await until(() => received.filter((what) => what !== "alarm").length === 2);
    await until(() => received.at(-1) === "alarm");
  };

  test("triggers an alarm for a single message before the next one is read", async () => {
    await writeBoth();
    expect(received).toEqual(["first", "alarm", "second", "alarm"]);
  });

  test("triggers one alarm for all messages while many come", async () => {
    for (let call = 0; call < 10; call++) clock.wakeSoon();
    await until(() => received.length === 1);
    await writeBoth();
    expect(received).toEqual(["alarm", "first", "second", "alarm"]);
  });

  test("does not trigger an alarm before the time to which it was moved", async () => {
    const first = clock.now() + 1000;
    clock.wakeAt(first as Instant);
    clock.wakeAt((first + 15_000) as Instant);
    await until(() => received.length > 0);
    expect(clock.now()).toBeGreaterThanOrEqual(first + 15_000);
  });

  test("triggers no alarm once it is closed", async () => {
    clock.wakeAt(inMillis(1));
    clock.wakeSoon();
    clock.close();
    clock.wakeSoon();
    clock.wakeAt(inMillis(1));
    const end = inMillis(5);
    await until(() => clock.now() > end);
    expect(received).toEqual([]);
  });
});
