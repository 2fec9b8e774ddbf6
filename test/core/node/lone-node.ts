// A node without other members, on the simulator's clock and disk.

import { gzipSync } from "node:zlib";
import { shortAnswer } from "../../../sim/cluster/requests.ts";
import { SimClock, SimWall } from "../../../sim/world/sim-clock.ts";
import { SimDisk } from "../../../sim/world/sim-disk.ts";
import { Timeline } from "../../../sim/world/timeline.ts";
import { REAL_PACKING } from "../../../src/adapters/packing.ts";
import { millis, type NodeId, type RequestId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { createNode } from "../../../src/core/node/create-node.ts";
import type { NodeHost, Recorder } from "../../../src/core/node/ports.ts";
import type { NodeOptions } from "../../../src/core/node/protocol.ts";
import type { Answer, ClientRequest } from "../../../src/core/ports/client-requests.ts";
import type { Disk } from "../../../src/core/ports/disk.ts";
import type { ObjectStorePort } from "../../../src/core/ports/object-store.ts";
import type { Packing } from "../../../src/core/ports/packing.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import { SETTINGS } from "./node-options.ts";

/** In virtual time. A test's own timeout cannot end a loop that never yields. */
const ANSWER_MS_MAX = 600_000;
const self = "a" as NodeId;
const OPTIONS: NodeOptions = {
  name: self,
  clusterId: "00112233445566778899aabbccddeeff",
  address: "a:1",
  members: [{ id: self, address: "a:1" }],
  ...SETTINGS,
};

/** It does not compress, so a test finds a record in the files even when it is in a pack. */
export const READABLE_PACKING: Packing = {
  ...REAL_PACKING,
  pack: (plain) => gzipSync(plain, { level: 0 }),
};

export interface LoneNode {
  /** Puts another disk in front of the simulated one. */
  readonly wrap?: (disk: Disk) => Disk;
  readonly recorder?: Recorder;
  /** Called before the node starts. */
  readonly before?: (host: NodeHost) => void;
  readonly machine?: StateMachine;
  readonly packing?: Packing;
  readonly micros?: number;
  readonly options?: Partial<NodeOptions>;
  /** That of the store, or of other nodes. */
  readonly timeline?: Timeline;
  readonly store?: ObjectStorePort;
}

/** It founds its cluster and elects itself within the first second, if nothing prevents that. */
export function runAlone(node: LoneNode) {
  const { wrap, recorder, before, machine = null, micros = 1_000_000, options } = node;
  const { timeline = new Timeline(), store } = node;
  const profile = { operationMeanMicros: 40, syncMeanMicros: 1000, slowPerMille: 0 };
  const disk = new SimDisk(timeline, { ...profile, capacityBytes: 0 }, new Prng("disk"), {
    submitted: () => undefined,
    reached: () => true,
    applied: () => true,
  });
  const notices: Notice[] = [];
  const answers: Answer[] = [];
  const rest = { origin: 0, driftPpm: 0, wall: new SimWall(timeline, 0) };
  const ring = { rings: () => undefined, rang: () => undefined };
  const boot = () =>
    createNode(
      { ...OPTIONS, ...options },
      {
        clock: new SimClock(timeline, { ...rest, ...ring, prng: new Prng("clock") }),
        disk: wrap?.(disk) ?? disk,
        store,
        network: {
          dial: () => undefined,
          send: () => true,
          close: () => undefined,
          attach: () => undefined,
        },
        clients: { answer: (answer) => answers.push(answer) },
        telemetry: { notice: (notice) => notices.push(notice) },
        prng: new Prng("node"),
        recorder: recorder ?? null,
        crashPoints: null,
        machine,
        packing: node.packing ?? READABLE_PACKING,
        stopped: () => undefined,
      },
    );
  let host = boot();
  before?.(host);
  host.start();
  timeline.advanceTo(timeline.now + micros);
  let requests = 0;
  const wait = (ms: number) => timeline.advanceTo(timeline.now + millis(ms));
  /** Offers a request, and lets time pass until it is answered. */
  const ask = (request: object): Answer => {
    const requestId = ++requests as RequestId;
    host.offer({ ...request, requestId } as ClientRequest);
    for (let ms = 0; ms < ANSWER_MS_MAX; ms++) {
      const answer = answers.find((found) => found.requestId === requestId);
      if (answer !== undefined) return answer;
      wait(1);
    }
    throw new Error(`the node does not answer request ${requestId}`);
  };
  /** Reads one partition. */
  const read = (part: object) =>
    shortAnswer(ask({ kind: "fetch-partitions", parts: [part], bytesMax: Infinity }));
  /** Stops the node cleanly, and returns a new one on the same disk. */
  const restart = (): NodeHost => {
    host.stop();
    wait(1000);
    disk.crash("process");
    host = boot();
    host.start();
    return host;
  };
  return { restart, host, disk, notices, answers, timeline, wall: rest.wall, wait, ask, read };
}
