// Cairn's Kafka listener beside Apache Kafka. Both run all the time, and take turns in short rounds,
// so that a change in the machine's speed affects both readings of a pair. The table goes to standard
// output, and the progress to standard error.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Row, readable, type Size } from "../row.ts";
import { cairnBrokers, forAll, loneCairn, untilListening } from "./brokers.ts";
import { type Case, FIGURES, NARROW, WIDE } from "./cases.ts";
import { ONE_NODE_PARTS, OneNodeTrial } from "./one-node.ts";
import { CairnAccess, replays, SINGLE_BYTES, SINGLE_TOPICS } from "./replays.ts";
import { Report } from "./report.ts";
import { attempt, measure, progress, takeTurn, untilExists } from "./rounds.ts";
import { JavaClient, System, securedKafka } from "./systems.ts";

export const KAFKA_PARTS: readonly string[] = [
  ...[...NARROW, ...WIDE].map(({ name }) => name),
  ...["replay", "memory", "failover", "start"],
  ...ONE_NODE_PARTS,
];

export interface KafkaFlags {
  readonly json?: boolean;
  readonly alone?: boolean;
  /** Another build of Cairn, which takes Kafka's place. */
  readonly against?: string;
  readonly fsync?: boolean;
  readonly warmUp?: number;
  readonly rounds?: number;
  readonly waitFor?: string;
}

/** Kafka's rates rise for about four minutes of load. `warmUp` is in seconds. */
const SIZES = {
  quick: {
    warmUp: 0,
    rounds: 2,
    ms: 300,
    starts: 1,
    oldRecords: 40_000,
    singles: 150_000,
    history: 20_000,
    trickleSeconds: 6,
  },
  usual: {
    warmUp: 360,
    rounds: 9,
    ms: 500,
    starts: 3,
    oldRecords: 250_000,
    singles: 600_000,
    history: 120_000,
    trickleSeconds: 45,
  },
  long: {
    warmUp: 900,
    rounds: 31,
    ms: 1000,
    starts: 7,
    oldRecords: 1_000_000,
    singles: 600_000,
    history: 300_000,
    trickleSeconds: 300,
  },
};
const DEFAULT_ELECTION_TIMEOUT_MS = 1000;
const IDLE_MS = 60_000;

export async function runKafkaBench(
  size: Size,
  only: readonly string[] | null,
  flags: KafkaFlags,
): Promise<Row[]> {
  const options = { ...SIZES[size], ...flags };
  const parts = only ?? KAFKA_PARTS;
  const report = new Report(flags.json !== true, flags.against ? "Baseline" : "Kafka");
  if (parts.some((part) => !ONE_NODE_PARTS.includes(part)))
    await runTrial((folder) => new Trial(folder, options, parts, report), parts);
  if (parts.some((part) => ONE_NODE_PARTS.includes(part)))
    await runTrial((folder) => new OneNodeTrial(folder, options, report), parts);
  return flags.json === true ? report.rows : [];
}

/** Gives a trial a folder, and removes that and the trial's processes afterwards. */
async function runTrial(
  create: (folder: string) => Trial | OneNodeTrial,
  parts: readonly string[],
): Promise<void> {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-bench-"));
  const trial = create(folder);
  const end = () => trial.end().finally(() => rmSync(folder, { recursive: true, force: true }));
  const interrupt = () => void end().finally(() => process.exit(130));
  process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
  await trial.run(parts).finally(end);
  process.off("SIGINT", interrupt).off("SIGTERM", interrupt);
}

class Trial {
  readonly report: Report;
  readonly #folder: string;
  readonly #options: (typeof SIZES)[Size] & KafkaFlags;
  readonly #parts: readonly string[];
  readonly #client = new JavaClient();
  /** Cairn comes first. */
  #systems: System[] = [];
  /** The archive files that had the single records before topics were deleted. */
  #unmerged: readonly string[] = [];
  readonly #topics = new Set<string>();

  constructor(
    folder: string,
    options: (typeof SIZES)[Size] & KafkaFlags,
    parts: readonly string[],
    report: Report,
  ) {
    this.#folder = folder;
    this.#options = options;
    this.#parts = parts;
    this.report = report;
  }

  get #cairns(): CairnAccess[] {
    return this.#systems.flatMap(({ cairn }) => cairn ?? []);
  }

  async run(): Promise<void> {
    const { against, alone, fsync, warmUp, waitFor } = this.#options;
    const [folder, client] = [this.#folder, this.#client];
    const cairn = await cairnBrokers(folder, DEFAULT_ELECTION_TIMEOUT_MS);
    this.#systems.push(
      new System("Cairn", cairn, client, folder, CairnAccess.of(cairn.cluster, folder)),
    );
    if (against) {
      const [own, build] = [path.join(folder, "baseline"), path.resolve(against)];
      const baseline = await cairnBrokers(own, DEFAULT_ELECTION_TIMEOUT_MS, [], [], build);
      this.#systems.push(
        new System("Baseline", baseline, client, own, CairnAccess.of(baseline.cluster, own)),
      );
    } else if (alone !== true) {
      const kafka = await securedKafka(path.join(folder, "kafka"), folder, 3);
      this.#systems.push(new System("Kafka", kafka, client, folder));
    }
    await client.answer();
    for (const { brokers } of this.#systems) await forAll(brokers, "start");
    if (fsync === true) await this.#systems[1]?.ask("fsync");
    const [narrow = [], wide = []] = [NARROW, WIDE].map((cases) =>
      cases.filter(({ name }) => this.#parts.includes(name)),
    );
    const hasReplays = this.#parts.includes("replay");
    // These come first, so that the peak of memory is theirs. The merge runs during the warm-up.
    if (hasReplays) await attempt("replay", () => this.#replayUnmerged());
    await this.#warm(narrow, warmUp);
    await untilExists(waitFor);
    if (hasReplays) await attempt("replay", () => this.#replayMerged());
    for (const each of narrow) await attempt(each.name, () => this.#measure(each));
    for (const each of wide) await attempt(each.name, () => this.#measure(each));
    if (this.#parts.includes("memory"))
      this.#reportMemory("anonymous memory of the largest node after all loads", "RssAnon");
    if (this.#parts.includes("failover")) await attempt("failover", () => this.#failover());
    await this.#kill();
    if (this.#parts.includes("start")) await attempt("start", () => this.#starts());
  }

  async end(): Promise<void> {
    this.#client.process.kill("SIGKILL");
    await this.#kill();
  }

  async #kill(): Promise<void> {
    for (const each of this.#cairns) each.close();
    for (const { brokers } of this.#systems) await forAll(brokers, "kill");
  }

  #reportMemory(what: string, field: Parameters<System["mebibytes"]>[0]): void {
    const pairs = this.#systems.map((system) => [system.mebibytes(field)]);
    this.report.add(what, "MiB", pairs);
  }

  async #replayUnmerged(): Promise<void> {
    const { singles, ms } = this.#options;
    const cases = replays("from segments");
    // Cairn comes last, because it begins to archive two minutes after its first topic.
    for (const system of this.#systems.toReversed()) {
      const topics = singleTopicsOf(system);
      const records = (singles * topics.length) / SINGLE_TOPICS.length;
      for (const topic of topics) await system.ask(`create ${topic} 1`);
      progress(`appending ${records} single records to ${system.name}`);
      await system.ask(`singles ${topics.join()} ${records} ${SINGLE_BYTES}`);
      progress("warm-up, replay");
      for (const each of cases)
        await takeTurn(system, each, (system.name === "Kafka" ? 20 : 6) * ms);
    }
    this.#topics.add(SINGLE_TOPICS[0] as string);
    for (const each of cases) await this.#measure(each);
    for (const { name, cairn } of this.#systems) {
      if (cairn !== null && cairn.files(".archive").length > 0)
        progress(`${name} has archived some segments before their replays ended`);
    }
    this.#reportMemory("resident memory of the largest node, peak of this load", "VmHWM");
    progress("idling, and waiting for the archive");
    await sleep(IDLE_MS);
    this.#reportMemory("resident memory a minute later", "VmRSS");
    for (const cairn of this.#cairns) await cairn.untilArchived();
    for (const each of replays("from the archive")) await this.#measure(each);
    this.#unmerged = this.#cairns.flatMap((each) => each.files(".archive"));
    // A file is merged once more than half of it is dead.
    for (const system of this.#systems)
      for (const topic of singleTopicsOf(system).slice(2)) await system.ask(`delete ${topic}`);
  }

  async #replayMerged(): Promise<void> {
    progress("waiting for the merge");
    for (const cairn of this.#cairns) await cairn.untilMerged(this.#unmerged);
    for (const each of replays("after a merge")) await this.#measure(each);
  }

  /** Creates and fills the topics of a case, once. */
  async #prepare({ topic, command, more }: Case): Promise<void> {
    for (const name of command === "catch-up" ? [topic, more.split(" ")[0] as string] : [topic]) {
      if (this.#topics.has(name)) continue;
      progress(`creating ${name}`);
      for (const system of this.#systems) {
        await system.ask(`create ${name} ${name.split("-").at(-1)}`);
        if (name.startsWith("old")) await system.ask(`fill ${name} ${this.#options.oldRecords}`);
      }
      this.#topics.add(name);
    }
  }

  /** Kafka gets three quarters of the time, because its code takes longer to be compiled. */
  async #warm(cases: readonly Case[], seconds: number): Promise<void> {
    for (const each of cases) await this.#prepare(each);
    const until = performance.now() + 1000 * seconds;
    for (let nth = 0; cases.length > 0 && performance.now() < until; nth++) {
      const each = cases[nth % cases.length] as Case;
      const rates: string[] = [];
      for (const system of this.#systems) {
        await attempt(each.name, async () => {
          const { rate } = await takeTurn(system, each, system.name === "Kafka" ? 1500 : 500);
          rates.push(`${system.name} ${readable(rate)}`);
        });
      }
      progress(`warm-up, ${each.name}: ${rates.join(", ")}`);
    }
  }

  async #measure(each: Case): Promise<void> {
    await this.#prepare(each);
    await measure(this.#systems, each, this.#options, this.report);
  }

  async #failover(): Promise<void> {
    const pairs: number[][] = [];
    for (const system of this.#systems) {
      if (this.#topics.has("old-1000")) await system.ask("delete old-1000");
    }
    // Kafka deletes in the background, which must not delay its failover.
    if (this.#topics.has("old-1000")) await sleep(10_000);
    for (const system of this.#systems) {
      const [leader = ""] = await system.ask("create failover-1 1");
      await system.ask("produce failover-1 100 1 none 256");
      const [answer] = await Promise.all([
        system.ask("produce failover-1 1500 1 none 256"),
        sleep(500).then(() => system.brokers.kill(leader)),
      ]);
      pairs.push([Number(answer[FIGURES.indexOf("longest")])]);
    }
    this.report.add("no acknowledgement after `kill -9` of the leader", "ms", pairs);
  }

  /** Kafka's directory is formatted before the clock starts. */
  async #starts(): Promise<void> {
    const [shared, client] = [this.#folder, this.#client];
    const names = this.#systems.map(({ name }) => name);
    const pairs = names.map((): number[] => []);
    for (let round = 0; round < this.#options.starts; round++) {
      for (const [at, name] of names.entries()) {
        const folder = path.join(shared, `${name}-${round}`);
        const brokers = await (name === "Kafka"
          ? securedKafka(folder, shared, 1)
          : loneCairn(folder, shared, name === "Baseline" ? this.#options.against : undefined));
        const system = new System(name, brokers, client, shared);
        this.#systems = [system];
        const began = performance.now();
        await Promise.all([
          forAll(brokers, "start"),
          untilListening(brokers.addresses[0] as string).then(() => system.ask("first first-1")),
        ]);
        pairs[at]?.push(performance.now() - began);
        await this.#kill();
      }
    }
    this.report.add("one node, from the command to the first acknowledgement", "ms", pairs);
  }
}

/** Kafka has files for each partition, so the other topics would only make the benchmark longer. */
function singleTopicsOf({ name }: System): readonly string[] {
  return name === "Kafka" ? SINGLE_TOPICS.slice(0, 1) : SINGLE_TOPICS;
}
