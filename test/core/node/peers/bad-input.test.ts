// A whole node whose peer sends impossible messages: they are dropped, the link stays open, and
// they are logged once a minute. The test replaces the network and the clock; the disk is in
// memory.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { OverlayDisk } from "../../../../src/adapters/disk/overlay-disk.ts";
import { REAL_PACKING } from "../../../../src/adapters/packing.ts";
import { concat, freeze } from "../../../../src/core/base/encoding/bytes.ts";
import {
  type Instant,
  type LinkId,
  type LogIndex,
  millis,
  type NodeId,
  type Term,
  type WallMs,
} from "../../../../src/core/base/ids.ts";
import type { Notice } from "../../../../src/core/base/notice.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { createNode } from "../../../../src/core/node/create-node.ts";
import type { NodeHost } from "../../../../src/core/node/ports.ts";
import type { NodeOptions } from "../../../../src/core/node/protocol.ts";
import { RouteBytes } from "../../../../src/core/node/wire/head.ts";
import { encodeRaft } from "../../../../src/core/node/wire/raft-wire.ts";
import { encodeHello } from "../../../../src/core/node/wire/wire.ts";
import type { ClockInbox } from "../../../../src/core/ports/clock.ts";
import type { NetworkInbox } from "../../../../src/core/ports/network.ts";
import type { RaftMessage } from "../../../../src/core/raft/protocol.ts";
import { SETTINGS } from "../node-options.ts";
import { emptyNodeOf } from "../wire/empty-node.ts";

const folder = mkdtempSync(path.join(tmpdir(), "cairn-bad-"));
afterAll(() => rmSync(folder, { recursive: true }));

const CLUSTER = "00112233445566778899aabbccddeeff";
const a = "a" as NodeId;
const b = "b" as NodeId;

const OPTIONS: NodeOptions = {
  name: a,
  clusterId: CLUSTER,
  address: "a:1",
  members: [],
  ...SETTINGS,
};

class Bench {
  readonly notices: Notice[] = [];
  readonly closes: string[] = [];
  readonly host: NodeHost;
  now = 0 as Instant;
  #alarm: ClockInbox | null = null;
  #network: NetworkInbox | null = null;
  #isDue = false;

  constructor() {
    this.host = createNode(OPTIONS, {
      clock: {
        now: () => this.now,
        wall: () => 1 as WallMs,
        wakeAt: () => undefined,
        wakeSoon: () => {
          this.#isDue = true;
        },
        attach: (inbox) => {
          this.#alarm = inbox;
        },
      },
      disk: new OverlayDisk(folder),
      network: {
        dial: () => undefined,
        send: () => true,
        close: (_, why) => this.closes.push(why),
        attach: (inbox) => {
          this.#network = inbox;
        },
      },
      clients: { answer: () => undefined },
      telemetry: { notice: (notice) => this.notices.push(notice) },
      prng: new Prng("bad input"),
      recorder: null,
      crashPoints: null,
      packing: REAL_PACKING,
      machine: null,
      stopped: () => undefined,
    });
  }

  /** Turns, until nobody waits for one and the log is open. */
  async settle(): Promise<void> {
    while (this.#isDue || this.host.status().state !== "serving") {
      this.#isDue = false;
      this.#alarm?.alarm();
      await new Promise((resolve) => setImmediate(resolve));
    }
  }

  async linkFromB(): Promise<LinkId> {
    const link = this.#network?.nextLinkId() as LinkId;
    this.#network?.linkOpened(link, false, null);
    const hello = { protocolMin: 2, protocolMax: 2, instanceId: "ab".repeat(16), address: "" };
    const route = new RouteBytes({ clusterId: CLUSTER, from: b, to: a });
    const parts = encodeHello(route, {
      ...hello,
      lane: "control",
      awaits: false,
      clusterInfo: { ...emptyNodeOf(CLUSTER), hasLog: true },
    });
    this.#network?.linkFrame(link, freeze(concat(parts)));
    await this.settle();
    return link;
  }

  async say(link: LinkId, message: RaftMessage): Promise<void> {
    const route = new RouteBytes({ clusterId: CLUSTER, from: b, to: a });
    this.#network?.linkFrame(link, freeze(concat(encodeRaft(route, message))));
    await this.settle();
  }
}

const voteRequest = (term: number, lastTerm = 0): RaftMessage => ({
  kind: "vote-request",
  term: term as Term,
  lastIndex: lastTerm as number as LogIndex,
  lastTerm: lastTerm as Term,
  preVote: false,
  transfer: false,
});

describe("a node whose peer sends impossible messages", () => {
  test("drops them, counts them, logs them once a minute and keeps the link", async () => {
    const bench = new Bench();
    bench.host.start();
    await bench.settle();
    const link = await bench.linkFromB();
    bench.now = millis(1000) as number as Instant;
    for (let second = 1; second <= 61; second++) {
      bench.now = millis(second * 1000) as number as Instant;
      await bench.say(link, second % 2 ? voteRequest(2 ** 49) : voteRequest(5, 5));
    }
    const reported = bench.notices.filter(({ what }) => what === "peer-message-dropped");
    expect(reported.map(({ facts }) => [facts["why"], facts["count"], facts["untold"]])).toEqual([
      ["invalid term", 1, 0],
      ["invalid term", 61, 59],
    ]);
    expect(reported[0]?.facts["from"]).toBe(`b/${"ab".repeat(16)}`);
    expect(bench.host.raft()).toMatchObject({ dropped: 61, term: 0, votedFor: null });
    expect(bench.closes).toEqual([]);
    await bench.say(link, voteRequest(3));
    expect(bench.host.raft()).toMatchObject({ dropped: 61, term: 3 });
  });
});

test("a late reply from a server that is not a member is ignored without a warning", async () => {
  const bench = new Bench();
  bench.host.start();
  await bench.settle();
  const link = await bench.linkFromB();
  bench.notices.length = 0;
  await bench.say(link, { kind: "vote-reply", term: 7 as Term, granted: false, preVote: false });
  expect(bench.notices).toMatchObject([{ level: "debug", what: "peer-reply-ignored" }]);
  expect(bench.host.raft()).toMatchObject({ term: 0 });
});
