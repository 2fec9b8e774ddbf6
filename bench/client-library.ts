// Measures what a program sees: appends of one record each through Cairn's client library, and
// records read with its iterator. NATS JetStream with its own client library is measured in turn.

import { randomBytes } from "node:crypto";
import path from "node:path";

import { certificateFolder } from "../src/cli/dev/local-cluster.ts";
import type { CairnClient } from "../src/client/client.ts";
import { appendForReading, type Stretch } from "./cluster-reads.ts";
import { checked, medianOf, type Run, VALUE_BYTES } from "./cluster-run.ts";
import { findNats, JetStreamCluster } from "./jetstream.ts";
import { closedLoop, type Load, type Loop, Seen } from "./load.ts";
import { type Row, row } from "./row.ts";

const NATS = "NATS";
const AT_ONCE = [1, 16, 64, 256, 1024] as const;
const WARM_UP_MS = 1_500;

export async function measureLibrary(run: Run): Promise<Row[]> {
  const { bed, isBeside } = run;
  const other = isBeside ? await startJetStream(run) : null;
  const { address } = await bed.cairn.leader();
  const client = bed.library.connect({ addresses: [address], credentials: bed.pems });
  const value = randomBytes(VALUE_BYTES);
  const append = () => client.append([{ value }]);
  const publisher = other?.publisher();
  const publish = publisher === undefined ? null : () => publisher(value);
  try {
    const warmUp: Loop = { inFlight: 64, warmUpMs: 0, measuredMs: WARM_UP_MS };
    await appendLoop(append, warmUp);
    if (publish !== null) await appendLoop(publish, warmUp);
    const rows: Row[] = [];
    for (const atOnce of AT_ONCE) {
      const what = `client.append, ${atOnce} at once`;
      rows.push(
        await inTurn(
          run,
          what,
          (loop) => appendLoop(append, loop),
          publish === null ? null : (loop) => appendLoop(publish, loop),
          atOnce,
        ),
      );
    }
    rows.push(...(await measureReads(run, client, other)));
    return rows;
  } finally {
    client.close();
    other?.killAll();
  }
}

async function startJetStream({ bed, step }: Run): Promise<JetStreamCluster | null> {
  const tool = findNats();
  if (tool.kind === "none") {
    process.stderr.write(`without ${NATS}: ${tool.why}\n`);
    return null;
  }
  step(`starting ${NATS} ${tool.version}`);
  const certificates = certificateFolder(bed.folder);
  const folders = { data: path.join(bed.folder, "jetstream"), certificates };
  return JetStreamCluster.start(tool.program, folders, bed.pems);
}

export function appendLoop(append: () => Promise<unknown>, loop: Loop): Promise<Load> {
  const nothing = Buffer.alloc(0);
  return closedLoop(loop, (done) => {
    append().then(
      () => done(null, nothing),
      (error: Error) => done(error, nothing),
    );
  });
}

type Measure = (loop: Loop) => Promise<Load>;

/** Measures both systems in turn, once per round, and returns the medians. */
async function inTurn(
  { rounds, loop, step }: Run,
  what: string,
  measure: Measure,
  measureOther: Measure | null,
  inFlight = 1,
): Promise<Row> {
  const [ours, theirs]: [Load[], Load[]] = [[], []];
  for (let round = 0; round < rounds; round++) {
    ours.push(checked(what, await measure(loop(inFlight))));
    step(what);
    if (measureOther !== null)
      theirs.push(checked(`${what}: ${NATS}`, await measureOther(loop(inFlight))));
    step(`${what}: ${NATS}`);
  }
  const perSecond = (load: Load) => load.perSecond;
  const beside = theirs.length === 0 ? null : NATS;
  const other = medianOf(theirs, perSecond);
  return row("cluster", what, medianOf(ours, perSecond), "records/s", beside, other);
}

async function measureReads(
  run: Run,
  client: CairnClient,
  other: JetStreamCluster | null,
): Promise<Row[]> {
  const { inFiles, inMemory } = await appendForReading(run.bed);
  const iterate =
    ({ begin: from, records: limit }: Stretch): Measure =>
    (loop) =>
      iterateLoop(async () => client.read({ from, limit }), limit, loop);
  const published = (await other?.records()) ?? 0;
  const readOther: Measure | null =
    other === null ? null : (loop) => iterateLoop(() => other.read(), published, loop);
  return [
    await inTurn(run, "client.read", iterate(inMemory), readOther),
    await inTurn(run, "client.read, from files", iterate(inFiles), null),
  ];
}

/** Reads `recordsMax` records from the beginning, again and again. */
async function iterateLoop(
  begin: () => Promise<AsyncIterable<unknown>>,
  recordsMax: number,
  loop: Loop,
): Promise<Load> {
  const seen = new Seen(loop);
  while (!seen.isOver) {
    let before = performance.now();
    let records = 0;
    for await (const _ of await begin()) {
      // Reading the clock for each record would cost as much as the record.
      if (++records % 256 !== 0) continue;
      seen.ended(before, 256);
      before = performance.now();
      if (seen.isOver || records >= recordsMax - 256) break;
    }
  }
  return seen.result();
}
