// `npm run bench -- kafka`: Cairn's Kafka listener beside Apache Kafka as shipped, Kafka with an fsync
// for each append, and a floor broker. `--against` adds another build of Cairn to the same run.
//
// `--only one` and `--only three` choose a set-up. The names of cases choose rows; such a run writes no page.

import { mkdtempDisposableSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { createMissingCertificates } from "../../src/cli/dev/local-cluster.ts";
import type { Row, Size } from "../row.ts";
import { buildsOf, countRounds, nameBuild, type TurnFlags } from "../turns.ts";
import { readKafkaVersion } from "./brokers.ts";
import { WARM_CASES } from "./cases.ts";
import { pickHeadlines, Report } from "./report.ts";
import { attempt, progress } from "./rounds.ts";
import { type Contender, JavaClient } from "./systems.ts";
import { type Sizes, Trial } from "./trial.ts";

const SETUPS = { one: { nodes: 1, hasTls: false }, three: { nodes: 3, hasTls: true } };

export const KAFKA_PARTS: readonly string[] = [
  ...Object.keys(SETUPS),
  ...WARM_CASES.map(({ name }) => name),
  "cold",
];

export interface KafkaFlags extends TurnFlags {
  readonly alone?: boolean;
  readonly warmUp?: number;
}

const SIZES: Readonly<Record<Size, Sizes>> = {
  quick: { warmUp: 0, rounds: 2, ms: 150, starts: 1, records: 3000 },
  usual: { warmUp: 30, rounds: 6, ms: 500, starts: 2, records: 240_000 },
  long: { warmUp: 240, rounds: 16, ms: 500, starts: 6, records: 1_000_000 },
};

export async function runKafkaBench(
  size: Size,
  only: readonly string[] | null,
  flags: KafkaFlags,
): Promise<Row[]> {
  const { warmUp = SIZES[size].warmUp, rounds = SIZES[size].rounds, against } = flags;
  const builds = buildsOf(against);
  const sizes = { ...SIZES[size], warmUp, rounds: countRounds(builds, rounds) };
  const contenders = listContenders(builds, flags.alone === true);
  const [setups = [], cases = []] = [true, false].map((isSetup) =>
    (only ?? []).filter((part) => part in SETUPS === isSetup),
  );
  const isWanted = (names: readonly string[], name: string) =>
    names.length === 0 || names.includes(name);

  using folder = mkdtempDisposableSync(path.join(tmpdir(), "cairn-bench-"));
  using client = new JavaClient();
  // The nodes end with this process.
  const interrupt = () => process.exit(130);
  process.once("SIGINT", interrupt).once("SIGTERM", interrupt);
  process.once("exit", () => rmSync(folder.path, { recursive: true, force: true, maxRetries: 5 }));
  const peers = [`Apache Kafka ${readKafkaVersion()}`];
  const certificates = path.join(folder.path, "certs");
  await createMissingCertificates(certificates);

  const rows: Row[] = [];
  for (const [name, { nodes, hasTls }] of Object.entries(SETUPS)) {
    if (!isWanted(setups, name)) continue;
    progress(`set-up ${name}`);
    const report = new Report(name, contenders);
    const setup = { nodes, certificates: hasTls ? certificates : null };
    const parts = { client, report, folder: path.join(folder.path, name) };
    const trial = new Trial(contenders, setup, sizes, parts);
    const warm = WARM_CASES.filter((each) => isWanted(cases, each.name));
    if (warm.length > 0) await attempt(name, () => trial.runWarm(warm, cases.length === 0));
    await trial.stop();
    if (isWanted(cases, "cold")) await trial.runCold();
    rows.push(...report.rows);
  }
  const isWhole = cases.length === 0 && flags.alone !== true;
  if (isWhole && setups.length === 0) rows.push(...pickHeadlines(rows));
  return rows.map(({ block, ...rest }) =>
    isWhole && block !== undefined ? { ...rest, block, peers } : rest,
  );
}

function listContenders([own, other]: readonly string[], isAlone: boolean): Contender[] {
  const all: Contender[] = [{ name: "Cairn", kind: "cairn", build: own as string }];
  if (other !== undefined) all.push({ name: nameBuild(other), kind: "baseline", build: other });
  if (!isAlone)
    all.push({ name: "Kafka", kind: "kafka" }, { name: "Kafka with fsync", kind: "fsync" });
  return [...all, { name: "floor", kind: "floor" }];
}
