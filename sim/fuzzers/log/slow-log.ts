// A log on a simulated disk whose operations complete only when the solo run lets them. Each start
// draws other sizes for the log and other speeds for the disk.

import { type Instant, NEVER, type NodeId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { Log } from "../../../src/core/log/log.ts";
import type { LogEvent, LogOptions, LogOutput } from "../../../src/core/log/protocol.ts";
import { drawLogSizes } from "../../plan/configuration.ts";
import { SimDisk } from "../../world/sim-disk.ts";
import { Timeline } from "../../world/timeline.ts";
import { demand } from "../expectations.ts";
import { decodeState } from "./log-model.ts";

const TURNS_A_COUNT = 16;

const IDENTITY = { clusterId: "c".repeat(32), nodeName: "a" as NodeId, instanceId: "1".repeat(32) };
const SPEED = { operationMeanMicros: 100, syncMeanMicros: 300, slowPerMille: 30, capacityBytes: 0 };
const WITNESS = { submitted: () => undefined, reached: () => true, applied: () => true };
const PEERS = { mayRepair: () => true, mayRepairOnline: () => true };
/** Far more than the work of a run needs. */
const OPERATIONS_MAX = 200_000;
/** The log tries to create its reserve at every 50th deadline at least. */
const RETRIES_MAX = 100;
/** This reserve has room for its share of records, and for a new segment. */
export const RESERVE_BYTES = 16_384;
/** A little more than the largest entry of the model. */
const RESERVE_RECORD_BYTES = 1500;

export class SlowLog {
  readonly disk: SimDisk;
  readonly #timeline = new Timeline();
  /** Called after each event. */
  readonly #stepped: (outputs: readonly LogOutput[]) => void;
  #now = 0 as Instant;
  #turns = 0;
  #isInTurn = false;
  options: LogOptions;
  log: Log;
  /** Whether the disk was filled since the log was started. */
  wasFull = false;
  /** Whether peers can repair the log. */
  hasPeers = false;
  overrides: Partial<LogOptions> = {};
  /** Called after each operation that has changed the disk. */
  afterChange: (() => void) | null = null;

  constructor(prng: Prng, stepped: (outputs: readonly LogOutput[]) => void) {
    this.disk = new SimDisk(this.#timeline, SPEED, prng.fork("disk"), WITNESS);
    this.#stepped = stepped;
    this.options = drawOptions(prng);
    this.log = new Log(this.options);
  }

  /** Begins to open the directory with a new log. */
  start(prng: Prng): void {
    this.options = { ...drawOptions(prng), ...(this.hasPeers && PEERS), ...this.overrides };
    this.log = new Log(this.options);
    this.wasFull = false;
    this.disk.free();
    this.disk.slowFiles = prng.pick([".store", ".store", ".index", ".topics", ".tmp"]);
    this.disk.slowdown = prng.pick([1, 20]);
    this.disk.attach({
      diskDone: (opId, result) => {
        this.step({ kind: "disk-done", opId, result });
        if (result.kind === "done") this.afterChange?.();
      },
    });
    this.step({ kind: "open" });
  }

  step(event: LogEvent): void {
    this.log.step(this.#now, event);
    if (!this.#isInTurn) this.#takeOutputs();
  }

  /** As in a turn of a node, the output is taken only after all events of `work`. */
  turn(work: () => void): void {
    this.#isInTurn = true;
    work();
    this.#isInTurn = false;
    this.#takeOutputs();
  }

  #takeOutputs(): void {
    const outputs: LogOutput[] = [];
    for (let output = this.log.takeOutput(); output !== null; output = this.log.takeOutput()) {
      for (const operation of output.operations) this.disk.submit(operation);
      outputs.push(output);
    }
    if (++this.#turns % TURNS_A_COUNT === 0) this.log.checkBounds();
    this.#stepped(outputs);
  }

  /** Completes up to `count` disk operations. */
  work(count: number): void {
    for (let left = count; left > 0 && this.disk.isBusy; left--) this.#timeline.advance();
  }

  /** Lets the log's deadline pass, if it has one. */
  retry(): void {
    if (this.log.deadline === NEVER) return;
    this.#now = this.log.deadline;
    this.step({ kind: "deadline" });
  }

  /** Other programs fill the disk, and leave so many bytes. */
  fill(roomBytes: number): void {
    this.wasFull = true;
    this.disk.fill(roomBytes, 1);
  }

  /** The disk gets room, and the log gets the time to notice it. */
  settle(): void {
    this.disk.free();
    this.drain();
    for (let left = RETRIES_MAX; left > 0 && this.log.deadline !== NEVER; left--) {
      this.retry();
      this.drain();
    }
  }

  /** Completes disk operations until the log requests no more. */
  drain(): void {
    this.work(OPERATIONS_MAX);
    demand(!this.disk.isBusy, "the work of a log ends");
  }
}

function drawOptions(prng: Prng): LogOptions {
  const segmentBytesMax = prng.pick([2048, 4096, 8192]);
  const { logSizes } = drawLogSizes(prng.fork(`sizes ${prng.uint32()}`), { segmentBytesMax });
  return {
    identity: IDENTITY,
    segmentBytesMax,
    indexEntriesMax: prng.pick([8, 64, 64]),
    preallocateBytes: prng.pick([0, 1024]),
    cacheBytesMax: prng.pick([0, 0, 1000, 8000]),
    reserveBytes: prng.pick([0, 4096, RESERVE_BYTES]),
    reserveRecordBytes: RESERVE_RECORD_BYTES,
    incomingBytesMax: 256,
    sizes: logSizes,
    startOffsetIn: (state) => decodeState(state).offset,
    keptFromIn: (state) => decodeState(state).keptFrom,
  };
}
