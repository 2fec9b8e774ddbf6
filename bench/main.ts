// `npm run bench -- NAME`: runs one benchmark and prints its table, or one JSON object per line.
// pages.ts describes how `--write` puts the table into the manual.

import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { Command, CommanderError, InvalidArgumentError } from "commander";
import type { FootprintFlags } from "./footprint/footprint.ts";
import type { KafkaFlags } from "./kafka/kafka.ts";
import { describeRun, formatRows, parseRows, type SavedRow, writePages } from "./pages.ts";
import type { Row, Size } from "./row.ts";
import type { TopicsFlags } from "./topics.ts";
import type { UsesFlags } from "./uses/uses.ts";

/** `only` is null for all parts, else names of `parts`. */
type Bench = (
  size: Size,
  only: readonly string[] | null,
  flags: Options,
) => Promise<readonly Row[]>;
type SmallBench = (quick: boolean) => Promise<readonly Row[]>;

interface Listed {
  readonly what: string;
  readonly load: () => Promise<Bench>;
  readonly hasLong?: boolean;
  /** The names that --only takes. */
  readonly parts?: () => Promise<readonly string[]>;
}

function sized(bench: SmallBench): Bench {
  return (size) => bench(size === "quick");
}

const BENCHES: Readonly<Record<string, Listed>> = {
  cluster: {
    what: "three real agents, mTLS, fsync before every acknowledgement, beside etcd and NATS; needs Go",
    load: async () => (await import("./cluster.ts")).runClusterBench,
    hasLong: true,
    parts: async () => (await import("./cluster.ts")).CLUSTER_PARTS,
  },
  kafka: {
    what: "one plain node and three with TLS, beside Apache Kafka and a floor; needs Linux, Java, Maven, 15 minutes and 30 GB",
    load: async () => (await import("./kafka/kafka.ts")).runKafkaBench,
    hasLong: true,
    parts: async () => (await import("./kafka/kafka.ts")).KAFKA_PARTS,
  },
  small: {
    what: "nodes at rest, the delay of one record on cold nodes, and replays and tables of Cairn's client; needs Linux and kcat",
    load: async () => (await import("./small/small.ts")).runSmallBench,
    hasLong: true,
    parts: async () => Object.keys((await import("./small/small.ts")).SMALL_PARTS),
  },
  footprint: {
    what: "the memory of one and of three nodes with 256 MB under a small team's load, with all features on, with large messages, and of the runbooks' commands; needs kcat",
    load: async () => (await import("./footprint/footprint.ts")).runFootprintBench,
    hasLong: true,
    parts: async () => Object.keys((await import("./footprint/footprint.ts")).FOOTPRINT_PARTS),
  },
  limits: {
    what: "each limit of the manual, at a tenth of it, at it and past it, on three nodes with 256 MB; needs Linux",
    load: async () => (await import("./limits/limits.ts")).runLimitsBench,
    parts: async () => Object.keys((await import("./limits/cases.ts")).LIMIT_CASES),
  },
  uses: {
    what: "every feature through every interface, beside a floor or a peer; needs Linux and kcat",
    load: async () => (await import("./uses/uses.ts")).runUsesBench,
    hasLong: true,
    parts: async () => (await import("./uses/uses.ts")).USES_PARTS,
  },
  counts: {
    what: "the bytes, promises, turns, ticks and reads of the clock that one small request costs a node",
    load: async () => sized((await import("./counts/counts.ts")).runCountsBench),
  },
  machine: {
    what: "commands and reads of an embedded machine beside hashicorp/raft, and a machine of 1 GiB; needs Go and 5 GB of memory",
    load: async () => (await import("./machine/machine.ts")).runMachineBench,
    parts: async () => Object.keys((await import("./machine/machine.ts")).MACHINE_PARTS),
  },
  profile: {
    what: "CPU time per record in the leader, a follower and the client; needs Linux's perf",
    load: async () => (await import("./profile.ts")).runProfileBench,
  },
  raft: {
    what: "the consensus core of three nodes in one process, no disk, no sockets",
    load: async () => sized((await import("./raft.ts")).runRaftBench),
  },
  elections: {
    what: "the thesis's election experiment in virtual time: how long nobody leads after a crash",
    load: async () => sized((await import("./elections.ts")).runElectionsBench),
  },
  gossip: {
    what: "gossip in virtual time: detection, dissemination and load, and slow members",
    load: async () => sized((await import("./gossip.ts")).runGossipBench),
  },
  log: {
    what: "the log engine on real files, beside raw writes and syncs of the same bytes",
    load: async () => sized((await import("./log.ts")).runLogBench),
  },
  topics: {
    what: "many topics beside the default one; the archive under load, for copies, and with many keys",
    load: async () => (await import("./topics.ts")).runTopicsBench,
    parts: async () => Object.keys((await import("./topics.ts")).TOPICS_PARTS),
  },
  state: {
    what: "30 days of clients that come once; the longest steps with all tables full",
    load: async () => (await import("./state.ts")).runStateBench,
    parts: async () => Object.keys((await import("./state.ts")).STATE_PARTS),
  },
  groups: {
    what: "consumer groups at their limits: the leader's longest steps",
    load: async () => sized((await import("./groups.ts")).runGroupsBench),
  },
  partitions: {
    what: "appends over many partitions, and a consumer of thousands, on three agents",
    load: async () => sized((await import("./partitions.ts")).runPartitionsBench),
  },
  workers: {
    what: "slow handlers, and the time from an append to its handler, beside BullMQ and NATS",
    load: async () => sized((await import("./workers/workers.ts")).runWorkersBench),
  },
  start: {
    what: "the start of a lone agent, of the image's agent, and of a test file with startCluster",
    load: async () => {
      const { runStartBench } = await import("./start.ts");
      return (size, _, flags) => runStartBench(size === "quick", flags);
    },
  },
  sim: {
    what: "the simulator: simulated time and events per second, what seeds take, memory",
    load: async () => (await import("./sim-process.ts")).runSimBench,
    hasLong: true,
  },
};

const COMPARING = ["cluster", "footprint", "kafka", "small", "start", "uses"];
const EXIT_USAGE = 64;
const ROOT = path.dirname(import.meta.dirname);
const SAVED_RUNS = path.join(ROOT, "node_modules/.cache/bench");

interface Options extends TopicsFlags, KafkaFlags, FootprintFlags, UsesFlags {
  readonly json: boolean;
  readonly quick: boolean;
  readonly long: boolean;
  readonly only?: string;
  readonly write: boolean;
  readonly from?: string;
}

function positive(text: string): number {
  if (Number(text) > 0) return Number(text);
  throw new InvalidArgumentError("expected a positive number");
}

async function main(): Promise<void> {
  const command = new Command("bench")
    .argument(
      "<name>",
      Object.entries(BENCHES)
        .map(([name, { what }]) => `${name}: ${what}`)
        .join("\n"),
    )
    .option("--json", "one JSON object a line", false)
    .option("--write", "replace the tables of this run in the manual", false)
    .option("--from <file>", "measure nothing, and take the rows of a saved run or of --json")
    .option("--quick", "shorter runs, for a first look", false)
    .option("--long", "runs of an hour and more, where there are any", false)
    .option("--only <parts>", "some parts of a bench that has parts, as a,b,c")
    .option("--against <directory>", `${COMPARING.join(", ")}: compare with the build there`)
    .option(
      "--cgroup <directory>",
      "footprint and limits: limit each process in a new cgroup below this one",
    )
    .option("--alone", "kafka only: measure Cairn without Kafka")
    .option(
      "--warm-up <seconds>",
      "kafka only: each system's load before the rounds (30)",
      positive,
    )
    .option(
      "--rounds <n>",
      "kafka, small, start, uses, and cluster with --against: the readings for each row",
      positive,
    )
    .option("--seed <text>", "uses only: draws the records (a new one)")
    .option("--record-bytes <n>", "uses only: the size of records (200, and then 5000)", positive)
    .option("--minutes <n>", "topics only: the length of the steady load (15)", positive)
    .option(
      "--megabytes <n>",
      "topics only: the data of a new member, the history, and offloading (2048)",
      positive,
    )
    .option("--segment-bytes <n>", "topics only: the size of segments (67108864)", positive)
    .option("--keys <n>", "topics only: the keys to compact (10000000)", positive)
    .option("--entries <n>", "topics only: the history of single records (10000000)", positive)
    .option("--plot <file>", "topics and state: the SVG of the course (in the temporary folder)")
    .exitOverride();
  try {
    command.parse();
  } catch (error) {
    process.exitCode = error instanceof CommanderError && error.exitCode === 0 ? 0 : EXIT_USAGE;
    return;
  }
  const name = command.args[0] ?? "";
  const bench = BENCHES[name];
  if (bench === undefined) {
    const known = Object.keys(BENCHES).join(", ");
    process.stderr.write(`there is no bench ${name}: choose one of ${known}\n`);
    process.exitCode = EXIT_USAGE;
    return;
  }
  const options = command.opts<Options>();
  const wrong = await wrongUsage(name, bench, options);
  if (wrong !== null) {
    process.stderr.write(`${wrong}\n`);
    process.exitCode = EXIT_USAGE;
    return;
  }
  if (!options.json) process.stdout.write(`${name}: ${bench.what}\n`);
  const rows =
    options.from === undefined
      ? await measure(name, bench, options)
      : parseRows(readFileSync(options.from, "utf8")).filter((row) => row.run.name === name);
  if (rows.length > 0)
    process.stdout.write(`${options.json ? jsonLines(rows) : formatRows(rows)}\n`);
  if (options.write) write(rows);
}

const jsonLines = (rows: readonly Row[]): string =>
  rows.map((row) => JSON.stringify(row)).join("\n");

/** Runs the benchmark, and saves its rows. */
async function measure(name: string, bench: Listed, options: Options): Promise<SavedRow[]> {
  const { quick, long, against, rounds } = options;
  const only = options.only?.split(",") ?? null;
  const size = long ? "long" : quick ? "quick" : "usual";
  const measured =
    against === undefined || name !== "cluster"
      ? await (await bench.load())(size, only, options)
      : await (await import("./cluster.ts")).runAgainst(against, size, only, rounds);
  const run = describeRun("bench", name, ROOT);
  const rows = measured.map((row) => ({ ...row, run }));
  const file = path.join(SAVED_RUNS, `${name}-${Date.now()}.jsonl`);
  mkdirSync(SAVED_RUNS, { recursive: true });
  writeFileSync(file, `${jsonLines(rows)}\n`);
  process.stderr.write(`saved the rows in ${path.relative(ROOT, file)}\n`);
  return rows;
}

function write(rows: readonly SavedRow[]): void {
  const { written, missing } = writePages(ROOT, rows);
  process.stderr.write(written.length > 0 ? `wrote ${written.join(", ")}\n` : "no page changed\n");
  for (const block of missing) {
    process.stderr.write(`no page has <!-- bench ${block} -->: add it, and use --from --write\n`);
    process.exitCode = 1;
  }
}

/** What is wrong with the arguments for this benchmark; null if nothing is. */
async function wrongUsage(
  name: string,
  bench: Listed,
  { long, against, only }: Options,
): Promise<string | null> {
  if (long && bench.hasLong !== true) return `${name} has no long runs`;
  if (against !== undefined && !COMPARING.includes(name))
    return `--against goes with ${COMPARING.join(", ")}`;
  const parts = (await bench.parts?.()) ?? [];
  const unknown = only?.split(",").find((part) => !parts.includes(part));
  if (unknown === undefined) return null;
  const known = parts.length === 0 ? "it has none" : `choose of ${parts.join(", ")}`;
  return `${name} has no part ${unknown}: ${known}`;
}

await main();
