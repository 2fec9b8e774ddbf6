// What the manual promises of a worker, judged by the effects of its handlers.

import { expect } from "vitest";
import type { AppFault, simulateApp } from "../../../../sim/sim.ts";
import { type Call, Service } from "./service.ts";
import type { Story } from "./story.ts";

/** Ample time for a commit. */
const COMMIT_MS = 200;

/** Rejects with an error that names the broken promise. */
export async function judgeStory(story: Story, simulate: typeof simulateApp): Promise<void> {
  const service = await run(story, simulate);
  judgeIdentity(service);
  judgeEnds(story, service);
  judgeRepeats(story, service);
  judgeOrder(story, service);
  judgeKills(story, service);
  if (story.event !== "two-bad-starts" || service.kills > 0) return;
  const usualMs = backlogMs(story, await run({ ...story, event: "none" }, simulate));
  expect(backlogMs(story, service), "pace").toBeLessThanOrEqual(1.5 * usualMs + COMMIT_MS);
}

async function run(story: Story, simulate: typeof simulateApp): Promise<Service> {
  const faults: AppFault[] = [];
  if (story.event === "crash-after-append") {
    // A run without the crash shows when the first record moves to another topic.
    const { givenUpAfterMs = 0 } = await run({ ...story, event: "none" }, simulate);
    faults.push({ kind: "crash", at: "after-append", atMs: givenUpAfterMs, forMs: 100 });
  }
  let service!: Service;
  await simulate(
    { seed: `${story.seed}`, faults, mayMiss: true },
    (tools) => {
      service = new Service(story, tools);
      return service.run();
    },
    { runsTwice: false, limitMs: 180_000 },
  );
  return service;
}

const successesOf = ({ calls }: Service, n: number): Call[] =>
  calls.filter((call) => call.n === n && call.succeededAtMs !== undefined);

function healthyOf({ records }: Story, { rejected }: Service): number[] {
  return records.flatMap(({ way }, n) => (way === "healthy" && !rejected.has(n) ? [n] : []));
}

/** A record always comes with the same topic, partition and offset, which no other record has. */
function judgeIdentity({ calls }: Service): void {
  const count = (keyOf: (call: Call) => unknown) => new Set(calls.map(keyOf)).size;
  const pairs = count(({ n, place }) => `${n} ${place}`);
  expect([count(({ n }) => n), count(({ place }) => place)], "identity").toEqual([pairs, pairs]);
}

function judgeEnds(story: Story, service: Service): void {
  const { letters, receipts, fixedAtMs } = service;
  expect(
    healthyOf(story, service).filter((n) => letters.includes(n)),
    "blame",
  ).toEqual([]);
  for (const n of story.records.keys()) {
    const successes = successesOf(service, n);
    const effects = story.isExactlyOnce ? receipts.filter((each) => each === n) : successes;
    const isWaiting = letters.includes(n) && fixedAtMs === Infinity;
    expect(effects.length > 0 || isWaiting, `loss of ${n}`).toBe(true);
    // After a crash, a record may succeed although it has a letter. A replay then repeats it.
    const isBoth = letters.includes(n) && successes.some(({ atMs }) => atMs < fixedAtMs);
    if (story.isExactlyOnce)
      expect(effects.length, `exactly-once of ${n}`).toBeLessThanOrEqual(isBoth ? 2 : 1);
  }
}

/** Only the end of a process repeats a finished record, and only one that it had no time to store. */
function judgeRepeats(story: Story, service: Service): void {
  for (const n of healthyOf(story, service)) {
    for (const { life, succeededAtMs = 0 } of successesOf(service, n).slice(0, -1)) {
      const { version, end } = life;
      const unstoredMs = version.order === "key" ? Infinity : version.commitIntervalMs;
      expect((end?.atMs ?? Infinity) - succeededAtMs, `repeat of ${n}`).toBeLessThan(
        COMMIT_MS + (end?.wasStopping ? 0 : unstoredMs),
      );
    }
  }
}

function judgeOrder(story: Story, service: Service): void {
  const hot = healthyOf(story, service).filter((n) => story.records[n]?.key === "hot");
  const begun = new Set(service.calls.map(({ n }) => n).filter((n) => hot.includes(n)));
  expect([...begun], "order").toEqual(hot);
}

/** Six crashes find the record, after the one that began the trouble. Each delay costs one more. */
function judgeKills({ stable, event }: Story, { kills }: Service): void {
  const uncounted = event === "deploy-and-go-back" ? 2 : 1;
  const delays = stable.retryDelaysMs.length;
  // In key order, a crash just after the record's move leaves a second copy. Another suspect may
  // have replaced its mark by then, so that it takes two more deaths.
  const again = event === "crash-after-append" && stable.order === "key" ? 2 + delays : 0;
  expect(kills, "crashes").toBeLessThanOrEqual(uncounted + 6 + delays + again);
}

/** How long the last process took for the healthy records. */
function backlogMs(story: Story, service: Service): number {
  const ends = healthyOf(story, service).map((n) => successesOf(service, n)[0]?.succeededAtMs ?? 0);
  return Math.max(...ends) - service.startedAtMs;
}
