// The limit of a snapshot: one of three embedded members is away while their state machine grows and
// the log is trimmed. It must then catch up. The machine's memory is its program's, so it has no limit here.

import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { projectFile } from "../../src/adapters/project-files.ts";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { freeAddresses } from "../kafka/brokers.ts";
import { until } from "../machine/members.ts";
import { measureProcesses, PROBE_FLAGS } from "./bed.ts";
import type { Visit } from "./visit.ts";

export const SNAPSHOT_BYTES_MAX: number = 2 ** 30;
/** For the cluster's own tables, which count too. */
const TABLES_BYTES = 65_536;
/** More than two segments, so that a trim removes what the absent member needs. */
const FILLER_MIB = 150;
const PATIENCE_MS = 300_000;
const NAMES = ["n1", "n2", "n3"];

class Members {
  /** What each member has printed since its start. */
  readonly outputs = new Map<string, string>();
  readonly children = new Map<string, ChildProcess>();
  readonly #folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  readonly #peers: string;

  constructor(addresses: readonly string[]) {
    this.#peers = JSON.stringify(
      Object.fromEntries(NAMES.map((name, at) => [name, addresses[at]])),
    );
  }

  start(name: string): void {
    const words = [name, path.join(this.#folder, name), this.#peers];
    const program = projectFile("dist/bench/limits/embedded-member.js");
    const child = fork(program, words, {
      execArgv: PROBE_FLAGS,
      stdio: ["ignore", "pipe", 2, "ipc"],
    });
    this.children.set(name, child);
    this.outputs.set(name, "");
    child.stdout?.on("data", (text) => this.outputs.set(name, this.outputs.get(name) + text));
  }

  async kill(name: string): Promise<void> {
    const child = this.children.get(name);
    this.children.delete(name);
    if (child?.kill("SIGKILL")) await once(child, "close");
  }

  hasSaid(text: string, names: readonly string[] = NAMES): boolean {
    return names.some((name) => this.outputs.get(name)?.includes(text));
  }

  async end(): Promise<void> {
    await Promise.all(NAMES.map((name) => this.kill(name)));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** Returns whether the absent member gets a snapshot of this size. */
async function catchesUp(members: Members, client: CairnClient, bytes: number): Promise<boolean> {
  const absent = (await client.servers()).find(({ isLeader }) => !isLeader)?.id as string;
  await members.kill(absent);
  const sizes = client.topic("sizes");
  await sizes.append([{ value: `${bytes}` }]);
  const value = new Uint8Array(2 ** 20);
  for (let left = FILLER_MIB; left > 0; left--) await client.append([{ value }]);
  await client.trim(await client.checkTail());
  await sizes.trim(await sizes.checkTail());
  // After a large checkpoint the next one may wait for hours, and the trim with it. A start ends that wait.
  const present = NAMES.filter((name) => name !== absent);
  await Promise.all(present.map((name) => members.kill(name)));
  for (const name of present) members.start(name);
  const trimmed = new Set<string>();
  await until("a trim", async () => {
    const { name, state, disk } = await client.status();
    // A member that is still opening its log reports no bytes.
    if (state !== "serving" || disk === null) return false;
    if (disk.storeBytes < (FILLER_MIB / 2) * 2 ** 20) trimmed.add(name);
    return trimmed.size === present.length;
  });
  const findTerm = async () => {
    await client.checkTail();
    return (await client.status()).term;
  };
  const term = await findTerm();
  members.start(absent);
  const isRefused = () => members.hasSaid("it is too large to send");
  const isRestored = () => members.hasSaid(`size ${bytes}\n`, [absent]);
  await until("a member catches up", () => isRestored() || isRefused());
  // The notice follows the machine's own line, at the end of a long turn.
  if (!isRefused()) await until("a snapshot", () => members.hasSaid("snapshot-received", [absent]));
  if ((await findTerm()) > term) throw new Error("the leader has changed during a transfer");
  return !isRefused();
}

export async function visitSnapshots(visit: Visit): Promise<void> {
  const addresses = await freeAddresses(NAMES.length);
  const members = new Members(addresses);
  const client = connect({ addresses, timeoutMs: PATIENCE_MS });
  const takeCost = () => measureProcesses([...members.children.values()]);
  const bytesMax = SNAPSHOT_BYTES_MAX - TABLES_BYTES;
  try {
    for (const name of NAMES) members.start(name);
    await client.createTopic("sizes");
    await takeCost();
    for (const [phase, bytes] of [
      ["a tenth", Math.ceil(bytesMax / 10)],
      ["at it", bytesMax],
    ] as const) {
      if (await catchesUp(members, client, bytes)) visit.reached = bytes;
      else visit.problems.push("it is refused too early");
      visit.costs[phase] = await takeCost();
    }
    await Promise.all(NAMES.map((name) => members.kill(name)));
    for (const name of NAMES) members.start(name);
    await until("a start", () =>
      NAMES.every((name) => members.hasSaid(`size ${bytesMax}`, [name])),
    );
    await client.append([{ value: "serves" }]);
    visit.costs.start = await takeCost();
    if (await catchesUp(members, client, SNAPSHOT_BYTES_MAX))
      visit.problems.push("more is accepted");
    visit.costs["past it"] = await takeCost();
  } finally {
    client.close();
    await members.end();
  }
}
