// One node of Cairn beside one of Kafka, with records that arrive one at a time: a trickle, and the
// space and replays of packed histories. Cairn packs them with the memory limits for 256 MB, and is
// started again without those for the replays.

import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { certificateFolder, createMissingCertificates } from "../../src/cli/dev/local-cluster.ts";
import { MEMORY_BYTES } from "../footprint/agents.ts";
import { forAll, type LoneCairn, loneCairn, untilListening } from "./brokers.ts";
import type { Case } from "./cases.ts";
import {
  appendHistories,
  cairnBytesPerRecord,
  type History,
  kafkaBytesPerRecord,
  type Merge,
  NARROW_HISTORIES,
  WIDE_HISTORY,
} from "./histories.ts";
import { CairnAccess, replays } from "./replays.ts";
import { quantile, type Report } from "./report.ts";
import { attempt, measure, progress, type RoundSizes, takeTurn, untilExists } from "./rounds.ts";
import { JavaClient, System, securedKafka } from "./systems.ts";

export const ONE_NODE_PARTS: readonly string[] = ["trickle", "packs"];

export interface OneNodeOptions extends RoundSizes {
  /** The records of each history. */
  readonly history: number;
  readonly trickleSeconds: number;
  readonly alone?: boolean;
  readonly against?: string;
  readonly fsync?: boolean;
  readonly waitFor?: string;
}

const TRICKLE_PERIOD_MS = 200;
/** The load whose latency is compared while packing and afterwards. */
const PROBE = { topic: "probe-1", ms: 1000, perSecond: 200, warmUpTurns: 10, samples: 12_000 };
/** After this time, every file is cold. */
const AHEAD_MS = 2 * 3_600_000;

export class OneNodeTrial {
  readonly #folder: string;
  readonly #options: OneNodeOptions;
  readonly #report: Report;
  readonly #client = new JavaClient();
  readonly #started: System[] = [];

  constructor(folder: string, options: OneNodeOptions, report: Report) {
    this.#folder = folder;
    this.#options = options;
    this.#report = report;
  }

  async run(parts: readonly string[]): Promise<void> {
    await createMissingCertificates(certificateFolder(this.#folder));
    await this.#client.answer();
    const peers = await this.#startPeers();
    const [first, node] = await this.#startCairn("Cairn", "first");
    if (parts.includes("trickle")) await attempt("trickle", () => this.#trickle([first, ...peers]));
    if (parts.includes("packs")) await attempt("packs", () => this.#packs(first, node, peers));
  }

  async end(): Promise<void> {
    this.#client.process.kill("SIGKILL");
    for (const { cairn, brokers } of this.#started) {
      cairn?.close();
      await forAll(brokers, "kill");
    }
  }

  async #startPeers(): Promise<System[]> {
    const { against, alone, fsync } = this.#options;
    if (against) return [(await this.#startCairn("Baseline", "baseline"))[0]];
    if (alone === true) return [];
    const brokers = await securedKafka(path.join(this.#folder, "kafka"), this.#folder, 1);
    const kafka = new System("Kafka", brokers, this.#client, this.#folder);
    this.#started.push(kafka);
    await forAll(brokers, "start");
    if (fsync === true) await kafka.ask("fsync");
    return [kafka];
  }

  async #startCairn(name: "Cairn" | "Baseline", directory: string): Promise<[System, LoneCairn]> {
    const [shared, own] = [this.#folder, path.join(this.#folder, directory)];
    const node = await loneCairn(own, shared, name === "Cairn" ? undefined : this.#options.against);
    const access = new CairnAccess([node.rpcAddress], [own], shared);
    const system = new System(name, node, this.#client, shared, access);
    this.#started.push(system);
    await node.startWith([]);
    await untilListening(node.addresses[0] as string);
    return [system, node];
  }

  /** The nodes are new, and get their records in turn. */
  async #trickle(systems: readonly System[]): Promise<void> {
    const run = async (seconds: number) => {
      const delays = systems.map((): number[] => []);
      for (let left = (1000 * seconds) / TRICKLE_PERIOD_MS; left > 0; left--) {
        for (const [at, system] of systems.entries()) {
          const pause = sleep(TRICKLE_PERIOD_MS / systems.length);
          delays[at]?.push(Number(await system.ask("pass trickle-6")));
          await pause;
        }
      }
      return delays;
    };
    const { trickleSeconds } = this.#options;
    for (const system of systems) await system.ask("create trickle-6 6");
    progress("trickle");
    await run(trickleSeconds / 3);
    const cpuMs = () => systems.map((system) => system.cpuMs()[0] as number);
    const [began, before] = [performance.now(), cpuMs()];
    const delays = await run(trickleSeconds);
    const seconds = (performance.now() - began) / 1000;
    const cpu = cpuMs().map((total, at) => [(total - (before[at] as number)) / seconds]);
    const pairsAt = (share: number) => delays.map((all) => [quantile(all, share)]);
    const what = "one node, producer to consumer at five records a second";
    this.#report.add(what, "median ms", pairsAt(0.5));
    this.#report.add("the same", "p99 ms", pairsAt(0.99));
    this.#report.add("the same", "CPU ms a second", cpu);
    for (const system of systems) await system.ask("close trickle-6");
  }

  /** The wide history has a node of its own, because its indexes are much larger. */
  async #packs(wide: System, wideNode: LoneCairn, peers: readonly System[]): Promise<void> {
    const { history } = this.#options;
    const wideMerge = (await appendHistories(wide, [WIDE_HISTORY], history)) as Merge;
    await restartLater(wideNode, []);
    for (const peer of peers) {
      for (const each of [[WIDE_HISTORY], NARROW_HISTORIES])
        await appendHistories(peer, each, history);
    }
    // Kafka's code takes longer to be compiled. Cairn waits for its merge meanwhile.
    for (const peer of peers) await this.#warm(peer, [...NARROW_HISTORIES, WIDE_HISTORY], 6);
    const [narrow, node] = await this.#startCairn("Cairn", "second");
    const merge = (await appendHistories(narrow, NARROW_HISTORIES, history)) as Merge;
    progress("waiting for the other merge");
    while (!wideMerge.isDone()) await sleep(500);
    await restartLater(node, [`--memory-bytes=${MEMORY_BYTES}`]);
    await this.#appendWhilePacking(narrow, merge);
    await restartLater(node, []);
    await untilExists(this.#options.waitFor);
    await this.#warm(narrow, NARROW_HISTORIES, 3);
    await this.#warm(wide, [WIDE_HISTORY], 10);
    for (const each of NARROW_HISTORIES) await this.#measure(each, [narrow, ...peers]);
    await this.#measure(WIDE_HISTORY, [wide, ...peers]);
  }

  async #appendWhilePacking(system: System, merge: Merge): Promise<void> {
    const { topic, ms, perSecond, warmUpTurns } = PROBE;
    const append = async () => (await system.ask(`delays ${topic} ${ms} ${perSecond}`)).map(Number);
    await system.ask(`create ${topic} 1`);
    progress("appending until the merge is done");
    for (let turn = 0; turn < warmUpTurns; turn++) await append();
    const [packing, usual] = [[] as number[], [] as number[]];
    while (!merge.isDone() && packing.length < PROBE.samples) {
      const began = Date.now();
      const turn = await append();
      if (merge.hasPackedSince(began)) packing.push(...turn);
    }
    while (!merge.isDone()) await sleep(500);
    // Before the merge, the node was still cold and busy with its start.
    while (usual.length < packing.length / 2) usual.push(...(await append()));
    await system.ask(`close ${topic}`);
    progress(`${packing.length} appends while packing, and ${usual.length} usual ones`);
    if (packing.length === 0) throw new Error("the appends missed the merge");
    const [p99, usualP99] = [quantile(packing, 0.99), quantile(usual, 0.99)];
    const report = this.#report;
    report.add(`one node for 256 MB, ${perSecond} appends a second`, "p99 ms", [[usualP99]]);
    report.add("the same while packing", "p99 ms", [[p99]]);
    report.add("the same while packing", "times the usual p99", [[p99 / usualP99]]);
    report.add("its resident memory at the peak", "MiB", [[system.mebibytes("VmHWM")]]);
  }

  /** Runs each replay for the time of this many turns. */
  async #warm(system: System, histories: readonly History[], turns: number): Promise<void> {
    progress(`warm-up, replays of ${system.name}`);
    for (const each of histories.flatMap(casesOf))
      await takeTurn(system, each, turns * this.#options.ms);
  }

  async #measure(history: History, systems: readonly System[]): Promise<void> {
    const { what, topic, kafkaTopic = topic } = history;
    const kafka = path.join(this.#folder, "kafka", "n0");
    const sizes = systems.map(async ({ cairn }) => [
      cairn === null
        ? kafkaBytesPerRecord(kafka, kafkaTopic, this.#options.history)
        : await cairnBytesPerRecord(cairn, topic),
    ]);
    this.#report.add(`one node, disk for ${what}`, "bytes a record", await Promise.all(sizes));
    for (const each of casesOf(history))
      await attempt(each.what, () => measure(systems, each, this.#options, this.#report));
  }
}

async function restartLater(node: LoneCairn, flags: readonly string[]): Promise<void> {
  await forAll(node, "kill");
  await node.startWith(flags, AHEAD_MS);
  await untilListening(node.addresses[0] as string);
}

function casesOf(history: History): readonly Case[] {
  const { what, topic, kafkaTopic = topic } = history;
  const cases = replays(`of ${what} on one node`).map((each) => ({ ...each, topic, kafkaTopic }));
  return history === WIDE_HISTORY ? cases.slice(0, 1) : cases;
}
