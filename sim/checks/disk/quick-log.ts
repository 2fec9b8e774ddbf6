// A log without a node, on a disk of its own that takes no time.

import { assert } from "../../../src/base/assert.ts";
import type { Instant, WriteId } from "../../../src/base/ids.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { LogWrite } from "../../../src/entries/entry.ts";
import { Log } from "../../../src/log/log.ts";
import type { LogEvent, LogOptions, LogOutput } from "../../../src/log/protocol.ts";
import type { DiskImage } from "../../world/disk-view.ts";
import { SimDisk } from "../../world/sim-disk.ts";
import { Timeline } from "../../world/timeline.ts";

/** Far more than any event needs on a simulated log. */
const OPERATIONS_MAX = 200_000;

export class QuickLog {
  readonly log: Log;
  readonly disk: SimDisk;
  readonly #timeline = new Timeline();
  #writes = 0;

  constructor(options: LogOptions, image: DiskImage = new Map()) {
    const speed = { operationMeanMicros: 0, syncMeanMicros: 0, slowPerMille: 0, capacityBytes: 0 };
    this.disk = new SimDisk(this.#timeline, speed, new Prng("restored"), {
      submitted: () => undefined,
      reached: () => true,
      applied: () => true,
    });
    this.disk.replace(image);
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
