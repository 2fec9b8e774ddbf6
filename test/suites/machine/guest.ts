// A virtual machine with a real kernel, systemd and Docker, and without a way out to any network. QEMU
// emulates it, so it needs no KVM.

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { afterAll, inject } from "vitest";
import { run } from "../deploy/tools.ts";

const KERNEL_ARGUMENTS =
  "root=/dev/vda rw console=ttyS0 quiet panic=-1 no_timer_check mitigations=off norandmaps";
const MACHINE =
  "-accel tcg,tb-size=1024 -cpu Westmere -m 3072 -nodefaults -display none -no-reboot -device virtio-rng-pci";
/** The addresses that QEMU expects. */
const NETWORK = `card=$(ls /sys/class/net | grep ^e)
  ip link set $card up; ip address add 10.0.2.15/24 dev $card`;
const DISK_SIZE = "320M";

/**
 * "instructions": the guest sees a CPU of 1 GHz however busy the host is, so default timeouts hold.
 * "real": its programs need long timeouts, but a wait of minutes takes no longer than that.
 */
type GuestClock = "instructions" | "real";

interface Boot {
  readonly qemu: ChildProcessByStdio<Writable, Readable, null>;
  readonly lines: AsyncIterator<string>;
  readonly ended: Promise<unknown>;
}

export class Guest {
  readonly #folder = mkdtempSync(path.join(tmpdir(), "cairn-guest-"));
  readonly #clock: GuestClock;
  readonly #ports: readonly number[];
  #boot: Boot | null = null;

  /** Each of `ports` on this machine's loopback leads to the same port of the guest. */
  constructor(clock: GuestClock, ports: readonly number[]) {
    this.#clock = clock;
    this.#ports = ports;
  }

  /** Each of `disks` appears as /dev/disk/by-id/virtio-NAME. They and the root disk last until `close`. */
  async boot(disks: readonly string[] = []): Promise<void> {
    const [base, cwd] = [inject("guestFolder"), this.#folder];
    if (this.#boot === null) {
      run("qemu-img", ["create", "-f", "qcow2", "-F", "raw", "-b", `${base}/root.img`, "root"], {
        cwd,
      });
      run("mke2fs", ["-q", "-t", "ext4", "-d", inject("jobFolder"), "job", "4G"], { cwd });
    }
    for (const name of disks) run("truncate", ["-s", DISK_SIZE, name], { cwd });
    const words = MACHINE.split(" ");
    if (this.#clock === "instructions") words.push("-icount", "shift=0");
    words.push(
      "-kernel",
      `${base}/vmlinuz`,
      "-initrd",
      `${base}/initrd`,
      "-append",
      KERNEL_ARGUMENTS,
    );
    const forwards = this.#ports.map((port) => `,hostfwd=tcp:127.0.0.1:${port}-:${port}`).join("");
    words.push("-nic", forwards ? `user,model=virtio-net-pci,restrict=on${forwards}` : "none");
    words.push("-serial", "file:console", "-serial", "stdio");
    for (const name of ["root", "job", ...disks]) {
      // The host itself does not crash, so it need not sync.
      words.push(
        "-drive",
        `if=none,id=${name},file=${name},format=${name === "root" ? "qcow2" : "raw"},cache=unsafe`,
      );
      words.push("-device", `virtio-blk-pci,drive=${name},serial=${name}`);
    }
    const qemu = spawn("qemu-system-x86_64", words, { cwd, stdio: ["pipe", "pipe", "inherit"] });
    this.#boot = {
      qemu,
      lines: createInterface(qemu.stdout)[Symbol.asyncIterator](),
      ended: once(qemu, "close"),
    };
    await this.#output("boot");
    await this.run("udevadm settle");
    if (forwards) await this.run(NETWORK);
  }

  /**
   * Runs lines of bash as root, and returns their output. Throws if any of them fails. If they print the
   * line `@@cut`, the power fails: the page cache is lost, but no write that has reached a disk.
   */
  run(script: string): Promise<string> {
    this.#send(script);
    return this.#output(script);
  }

  async shutDown(): Promise<void> {
    this.#send("systemctl poweroff");
    await this.#boot?.ended;
  }

  async close(): Promise<void> {
    await this.#cutPower();
    rmSync(this.#folder, { recursive: true });
  }

  #send(script: string): void {
    this.#boot?.qemu.stdin.write(`${Buffer.from(script).toString("base64")}\n`);
  }

  async #cutPower(): Promise<void> {
    this.#boot?.qemu.kill("SIGKILL");
    await this.#boot?.ended;
  }

  async #output(script: string): Promise<string> {
    for (let output = ""; ;) {
      const line: string | undefined = (await this.#boot?.lines.next())?.value;
      if (line === undefined)
        throw new Error(
          `the guest has ended:\n${output}${readFileSync(path.join(this.#folder, "console"))}`,
        );
      if (line === "@@cut") return this.#cutPower().then(() => output);
      const [text = "", code] = line.split("@@exit ");
      output += `${text}\n`;
      // A step may take minutes, so its output shows the progress.
      if (text !== "") process.stderr.write(`guest: ${text.slice(0, 300)}\n`);
      if (code === "0") return output.trim();
      if (code !== undefined) throw new Error(`${script}\nexit code ${code}:\n${output}`);
    }
  }
}

/** A guest for the tests of one file. They are the steps of one story. */
export function useGuest(clock: GuestClock = "instructions", ports: readonly number[] = []): Guest {
  const guest = new Guest(clock, ports);
  afterAll(() => guest.close());
  return guest;
}
