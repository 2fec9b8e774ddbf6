// Stores a gossip member's memory in a file. It is read once, and each update replaces the whole
// file. The format is in src/api/gossip-host/gossip-memory.ts.

import { readFileSync } from "node:fs";
import path from "node:path";
import {
  decodeRemembered,
  encodeRemembered,
  type GossipMemory,
  type Remembered,
} from "../../api/gossip-host/gossip-memory.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { replaceFiles } from "../disk/durable-files.ts";

export class GossipFile implements GossipMemory {
  readonly remembered: Remembered | null;
  readonly #file: string;
  readonly #telemetry: Telemetry;
  #next: Remembered | null = null;
  #writing: Promise<void> | null = null;

  /** An unreadable file is reported and treated as missing. */
  constructor(file: string, telemetry: Telemetry) {
    this.#file = path.resolve(file);
    this.#telemetry = telemetry;
    this.remembered = this.#read();
  }

  keep(remembered: Remembered): void {
    this.#next = remembered;
    this.#writing ??= this.#write();
  }

  /** Resolves when the latest memory is on the disk or could not be written. */
  async settled(): Promise<void> {
    await this.#writing;
  }

  #read(): Remembered | null {
    let bytes: Uint8Array;
    try {
      bytes = readFileSync(this.#file);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") this.#report("unreadable", error);
      return null;
    }
    const remembered = decodeRemembered(bytes);
    if (remembered === null) this.#report("unreadable", "unknown version or damaged");
    return remembered;
  }

  async #write(): Promise<void> {
    try {
      for (let next = this.#next; next !== null; next = this.#next) {
        this.#next = null;
        await replaceFiles({ file: this.#file, content: encodeRemembered(next), mode: 0o640 });
      }
    } catch (error) {
      this.#report("unwritten", error);
    } finally {
      this.#writing = null;
    }
  }

  #report(how: "unreadable" | "unwritten", error: unknown): void {
    const why = error instanceof Error ? error.message : String(error);
    const facts = { file: this.#file, how, why };
    this.#telemetry.notice({ level: "warn", what: "gossip-memory", facts });
  }
}
