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
import { inBlock, type Row, row } from "./row.ts";

const [SHIPPED, SYNCED] = ["JetStream", "JetStream with fsync"];
const AT_ONCE = [1, 16, 256, 1024] as const;

export async function measureLibrary(run: Run): Promise<Row[]> {
  const { bed, isBeside } = run;
  const tool = isBeside ? findNats() : null;
  if (tool?.kind === "none") process.stderr.write(`without JetStream: ${tool.why}\n`);
  const { address } = await bed.cairn.leader();
  const client = bed.library.connect({ addresses: [address], credentials: bed.pems });
  const others = new Map<string, JetStreamCluster>();
  const value = randomBytes(VALUE_BYTES);
  try {
    if (tool?.kind === "tool")
      for (const name of [SYNCED, SHIPPED])
        others.set(name, await startJetStream(run, tool.program, name));
    const own: Measure = (loop) => appendLoop(() => client.append([{ value }]), loop);
    const peers = [...others].map(([name, other]): Peer => {
      const publish = other.publisher();
      return [name, (loop) => appendLoop(() => publish(value), loop)];
    });
    for (const inFlight of [64, 1])
      for (const measure of [own, ...peers.map(([, each]) => each)])
        await measure({ inFlight, warmUpMs: 0, measuredMs: run.warmUpMs / 2 });
    const rows: Row[] = [];
    for (const atOnce of AT_ONCE)
      rows.push(...(await inTurn(run, `appends, ${atOnce} at once`, own, peers, atOnce)));
    rows.push(...(await measureReads(run, client, others.get(SHIPPED) ?? null)));
    return tool?.kind === "tool" ? inBlock("jetstream", rows, [`NATS ${tool.version}`]) : rows;
  } finally {
    client.close();
    for (const other of others.values()) other.killAll();
  }
}

function startJetStream(
  { bed, step }: Run,
  program: string,
  name: string,
): Promise<JetStreamCluster> {
  step(`starting ${name}`);
  const certificates = certificateFolder(bed.folder);
  const setup = { data: path.join(bed.folder, name), certificates, isSynced: name === SYNCED };
  return JetStreamCluster.start(program, setup, bed.pems);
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
type Peer = readonly [name: string, measure: Measure];

/** Measures the systems in turn, once per round, and returns the medians: a row for each peer. */
async function inTurn(
  { rounds, loop, step }: Run,
  what: string,
  own: Measure,
  peers: readonly Peer[],
  inFlight = 1,
): Promise<Row[]> {
  const systems = [["Cairn", own] as const, ...peers];
  const loads = systems.map((): Load[] => []);
  for (let round = 0; round < rounds; round++)
    for (const [nth, [name, measure]] of systems.entries()) {
      loads[nth]?.push(checked(`${what}: ${name}`, await measure(loop(inFlight))));
      step(`${what}: ${name}`);
    }
  const [ours = 0, ...theirs] = loads.map((each) => medianOf(each, ({ perSecond }) => perSecond));
  if (peers.length === 0) return [row("cluster", what, ours, "/s")];
  return peers.map(([name], nth) => row("cluster", what, ours, "/s", name, theirs[nth]));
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
  const peers: Peer[] =
    other === null ? [] : [[SHIPPED, (loop) => iterateLoop(() => other.read(), published, loop)]];
  return [
    ...(await inTurn(run, "records read", iterate(inMemory), peers)),
    ...(await inTurn(run, "records read from files", iterate(inFiles), [])),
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
