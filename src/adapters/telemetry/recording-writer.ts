// Records a run (`agent --record DIR`). Each turn is written before the next begins, so that the
// file is complete up to the last turn, even after kill -9. src/api/service/recording.ts defines the
// format.

import { closeSync, mkdirSync, openSync, readdirSync, writeSync } from "node:fs";
import { join } from "node:path";
import {
  encodeEvents,
  encodeOutput,
  encodeStart,
  encodeTurn,
  RECORDING_SUFFIX,
} from "../../api/service/recording.ts";
import type { Instant } from "../../core/base/ids.ts";
import type { Recorder } from "../../core/node/ports.ts";
import type { NodeEvent, NodeOptions, NodeOutput } from "../../core/node/protocol.ts";

export class RecordingWriter implements Recorder {
  /** The file of this run. */
  readonly file: string;
  readonly #fd: number;
  #now = 0 as Instant;
  #events = new Uint8Array(0);

  /** Creates the next numbered file in `directory`, and the directory if it is missing. */
  constructor(directory: string, options: NodeOptions, seed: string) {
    mkdirSync(directory, { recursive: true });
    const before = readdirSync(directory).filter((name) => name.endsWith(RECORDING_SUFFIX)).length;
    const number = String(before + 1).padStart(6, "0");
    this.file = join(directory, `run-${number}${RECORDING_SUFFIX}`);
    this.#fd = openSync(this.file, "wx", 0o600);
    writeSync(this.#fd, encodeStart(options, seed, process.versions.zlib));
  }

  turnBegins(now: Instant, events: readonly NodeEvent[]): void {
    this.#now = now;
    this.#events = encodeEvents(events).slice();
  }

  turnEnds(rang: boolean, output: NodeOutput | null): void {
    const block = encodeTurn(this.#now, this.#events, rang, encodeOutput(output));
    let written = 0;
    while (written < block.length) written += writeSync(this.#fd, block, written);
  }

  close(): void {
    closeSync(this.#fd);
  }
}
