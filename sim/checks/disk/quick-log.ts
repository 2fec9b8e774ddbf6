// A log without a node, on a disk of its own that takes no time.

import type { Procedure } from "../../../src/backup/offline/procedure.ts";
import { assert } from "../../../src/core/base/assert.ts";
import type { Instant, WriteId } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import type { LogWrite } from "../../../src/core/entries/entry.ts";
import { Log } from "../../../src/core/log/log.ts";
import type { LogEvent, LogOptions, LogOutput } from "../../../src/core/log/protocol.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import { SimDisk } from "../../world/sim-disk.ts";
import { Timeline } from "../../world/timeline.ts";

/** Far more than any event needs on a simulated log. */
const OPERATIONS_MAX = 200_000;

function quickDisk(timeline: Timeline, image: DiskImage): SimDisk {
  const speed = { operationMeanMicros: 0, syncMeanMicros: 0, slowPerMille: 0, capacityBytes: 0 };
  const disk = new SimDisk(timeline, speed, new Prng("restored"), {
    submitted: () => undefined,
    reached: () => true,
    applied: () => true,
  });
  disk.replace(image);
  return disk;
}

/** Runs a task of a command to its end. Returns what a power cut would then leave of the disk. */
export function onQuickDisk<Result>(
  image: DiskImage,
  start: (disk: SimDisk) => Procedure<Result>,
): { readonly image: DiskImage; readonly result: Result } {
  const timeline = new Timeline();
  const disk = quickDisk(timeline, image);
  const task = start(disk);
  for (let step = task.next(); ; step = task.next()) {
    if (step.done === true) return { image: disk.durableImage(), result: step.value };
    assert(disk.isBusy, "a task waits only for its disk");
    timeline.advance();
  }
}

export class QuickLog {
  readonly log: Log;
  readonly disk: SimDisk;
  readonly #timeline = new Timeline();
  #writes = 0;

  constructor(options: LogOptions, image: DiskImage = new Map()) {
    this.disk = quickDisk(this.#timeline, image);
    this.log = new Log(options);
    this.disk.attach({
      diskDone: (opId, result) => this.log.step(0 as Instant, { kind: "disk-done", opId, result }),
    });
  }

  write(write: Omit<LogWrite, "writeId">): void {
    this.run({ kind: "write", write: { ...write, writeId: ++this.#writes as WriteId } });
  }

  /** Returns the outputs of the log when the disk has nothing left to do. */
  run(event: LogEvent): LogOutput[] {
    const outputs: LogOutput[] = [];
    const lastCount = this.#timeline.eventCount + OPERATIONS_MAX;
    this.log.step(0 as Instant, event);
    for (;;) {
      const output = this.log.takeOutput();
      for (const operation of output?.operations ?? []) this.disk.submit(operation);
      if (output !== null) outputs.push(output);
      else if (this.disk.isBusy) this.#timeline.advance();
      else return outputs;
      assert(this.#timeline.eventCount < lastCount, "the work of a log ends", event.kind);
    }
  }
}
