// A node's own disk: ext4 on a loop device, which can hang and lose power.

import { mkdir, open, stat } from "node:fs/promises";
import path from "node:path";
import { SECOND, within } from "../time.ts";
import { assertIsolated } from "./namespaces.ts";
import { attempt, execute } from "./programs.ts";

const LOOP_DEVICE_MAJOR = 7;

export class Disk {
  readonly mountPoint: string;
  readonly #image: string;
  #isFrozen = false;
  /** Requests run in turn, so that the end of a run cannot overtake a freeze. */
  #lastRequest: Promise<unknown> = Promise.resolve();
  #isRemoved = false;

  constructor(mountPoint: string) {
    this.mountPoint = mountPoint;
    this.#image = `${mountPoint}.img`;
  }

  async create(): Promise<void> {
    await mkdir(this.mountPoint);
    await execute(["mkfs.ext4", "-q", this.#image, "1G"]);
    await this.#mount();
  }

  /** Syncs what was written, and blocks every later write. */
  freeze(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#request(["fsfreeze", "--freeze"]);
      this.#isFrozen = true;
    });
  }

  thaw(): Promise<void> {
    return this.#inTurn(() => this.#thaw());
  }

  /** What was not synced is gone, and every later write fails. */
  losePower(): Promise<void> {
    return this.#inTurn(async () => {
      await this.#request(["xfs_io", "-x", "-c", "shutdown"]);
      await this.#thaw();
    });
  }

  /** Call it once the node has ended. */
  regainPower(): Promise<void> {
    return this.#inTurn(async () => {
      if (!(await this.#unmount())) throw new Error(`${this.mountPoint} stays busy`);
      await this.#mount();
    });
  }

  /** A frozen file system would outlive the run, and keep its loop device. */
  async remove(): Promise<void> {
    const removal = this.#inTurn(async () => {
      await this.#thaw();
      await this.#unmount();
      this.#isRemoved = true;
    });
    await removal;
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const request = this.#lastRequest.then(() => (this.#isRemoved ? undefined : work()));
    this.#lastRequest = request.catch(() => undefined);
    return request;
  }

  async #thaw(): Promise<void> {
    if (this.#isFrozen) await this.#request(["fsfreeze", "--unfreeze"]);
    this.#isFrozen = false;
  }

  async #mount(): Promise<void> {
    assertIsolated();
    await execute(["mount", "-o", "loop", this.#image, this.mountPoint]);
  }

  async #unmount(): Promise<boolean> {
    assertIsolated();
    const unmount = async () => (await attempt(["umount", this.mountPoint])).isOk;
    return (await within(10 * SECOND, unmount, 100)) !== null;
  }

  /**
   * These tools act on whichever file system has the path. If ours were not mounted, that would be
   * the machine's. So they get the very descriptor that was checked.
   */
  async #request(command: readonly string[]): Promise<void> {
    assertIsolated();
    const folder = await open(this.mountPoint, "r");
    try {
      const { dev } = await folder.stat();
      const parent = await stat(path.dirname(this.mountPoint));
      if (dev === parent.dev || ((dev >> 8) & 0xfff) !== LOOP_DEVICE_MAJOR) {
        throw new Error(`no loop device is mounted at ${this.mountPoint}`);
      }
      await execute([...command, "/proc/self/fd/3"], { descriptor: folder.fd });
    } finally {
      await folder.close();
    }
  }
}
