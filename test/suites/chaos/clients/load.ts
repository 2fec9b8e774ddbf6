// Starts all workloads, and brings them to their end.

import { Prng } from "../../../../src/core/base/prng.ts";
import { isAcknowledged, isVisible, type Written } from "../check/ledger.ts";
import { placesOf, TOPIC_NAMES } from "../check/topics.ts";
import { partOf, recordsIn, type View } from "../check/view.ts";
import { Stuck } from "../findings.ts";
import { endsWithin, SECOND, within } from "../time.ts";
import type { World } from "../world.ts";
import { createTopic } from "./admin.ts";
import { runPipeline } from "./pipeline.ts";
import { probe } from "./probe.ts";
import { follow, readInGroup, readOldRecords } from "./readers.ts";
import { scan } from "./scan.ts";
import { writePlainly, writeTransactions } from "./writers.ts";

type Workloads = Readonly<Record<string, (prng: Prng) => Promise<void>>>;
type Running = ReadonlyMap<string, Promise<void>>;

export interface Load {
  readonly writers: Running;
  readonly readers: Running;
}

export async function startLoad(world: World): Promise<Load> {
  for (const topic of TOPIC_NAMES) await createTopic(world, topic);
  const load = {
    writers: startAll(world, writersOf(world)),
    readers: startAll(world, readersOf(world)),
  };
  if (!(await within(120 * SECOND, () => world.pauses.notBegun.length === 0))) {
    throw new Stuck(`these workloads do not begin: ${world.pauses.notBegun.join()}`);
  }
  return load;
}

function writersOf(world: World): Workloads {
  const known = { end: 0 };
  const probes = world.cluster.members.map((node) => [
    `probe of ${node}`,
    () => probe(world, node, known),
  ]);
  return {
    ...Object.fromEntries(probes),
    plain: (prng) =>
      writePlainly(world, prng, {
        codec: "none",
        topics: ["keep", "busy", "busy", "keyed", "ageing"],
        always: ["cold", "cold"],
      }),
    compressed: (prng) =>
      writePlainly(world, prng, {
        codec: prng.pick(["lz4", "zstd", "snappy", "gzip"]),
        topics: ["keep", "busy", "keyed", "keyed", "ageing"],
        always: [],
      }),
    quick: (prng) => writeTransactions(world, prng, "quick"),
    careless: (prng) => writeTransactions(world, prng, "careless"),
  } satisfies Workloads;
}

/** Odd seeds use the group protocol of KIP-848, and a rack that no member has. */
function readersOf(world: World): Workloads {
  const isOdd = world.setup.seed % 2 === 1;
  const group = isOdd ? { "group.protocol": "consumer" } : { "session.timeout.ms": 10_000 };
  return {
    pipeline: (prng) => runPipeline(world, prng),
    "first member": () => readInGroup(world, group),
    "second member": () => readInGroup(world, group),
    reader: () => follow(world, null),
    rack: () => follow(world, isOdd ? "any" : "zone-n2"),
    cold: (prng) => readOldRecords(world, prng),
  };
}

function startAll({ setup, findings }: World, workloads: Workloads): Running {
  const running = new Map<string, Promise<void>>();
  for (const [name, work] of Object.entries(workloads)) {
    const report = (error: Error) => findings.wrong("client-failed", `${name}: ${error.stack}`);
    running.set(name, work(new Prng(`${setup.seed}/${name}`)).catch(report));
  }
  return running;
}

export async function finishLoad(world: World, { writers, readers }: Load): Promise<void> {
  world.phases.now = "draining";
  await join(world, writers);
  await world.cluster.awaitTransactions();
  await awaitReaders(
    world,
    await scan(world, "after the last write", { topics: ["input", "keep"] }),
  );
  world.phases.now = "over";
  await join(world, readers);
}

/** Once nothing is written, each reader must get the last records, although none follows them. */
export async function awaitReaders(world: World, view: View): Promise<void> {
  const { ledger, views, seenByGroup, findings } = world;
  const wait = (isDone: () => boolean) => within(90 * SECOND, isDone);
  const kept = recordsIn(view, "keep");
  if (!(await wait(() => kept.every(({ id }) => seenByGroup.has(id))))) {
    findings.wrong("group-skipped", `${view.name}: the group lacks records of keep`);
  }
  for (const reader of views.filter(({ endedMs }) => endedMs === Number.POSITIVE_INFINITY)) {
    const hasCaughtUp = () =>
      placesOf("keep").every((at) => (partOf(reader, at).end ?? 0) >= (partOf(view, at).end ?? 0));
    if (!(await wait(hasCaughtUp))) findings.wrong("reader-stays-behind", reader.name);
  }
  const lastInputs = placesOf("input").flatMap((place) => partOf(view, place).rows.slice(-1));
  // The outcome of a commit may stay unknown. The final check then decides.
  const isCopied = (input: Written) =>
    ledger.records.some((copy) => copy.source === input && isAcknowledged(copy) && isVisible(copy));
  await wait(() => lastInputs.every(({ record }) => isCopied(record)));
}

async function join({ findings }: World, running: Running): Promise<void> {
  const waits = [...running].map(async ([name, work]) => {
    if (!(await endsWithin(120 * SECOND, work))) findings.wrong("client-hangs", name);
  });
  await Promise.all(waits);
}
