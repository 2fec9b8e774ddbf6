// The client library in simulated clusters. The programs of plans append, read and consume; those
// here use cursors, conditions and positions of their own.

import { expect, test } from "vitest";
import { BadPlan, type PlanDraft, planOf } from "../../../sim/plan/plan.ts";
import { type ProgramEnvironment, ProgramHost, sleep } from "../../../sim/programs/program-host.ts";
import { drawSeed, runPlan, runPlanAsync } from "../../../sim/sim.ts";
import { World } from "../../../sim/world.ts";
import { type CairnClient, CairnError } from "../../../src/client/client.ts";
import { cases, someOf } from "../../effort.ts";

type InjectedFaults = PlanDraft["mishaps"];

interface Programs {
  readonly client: ProgramEnvironment["connect"];
  readonly isRough: () => boolean;
  readonly computers: ProgramEnvironment["context"]["computers"];
}

const EMPTY = { format: 1, seed: "1", nodes: 3, operations: [], mishaps: [], healAtMs: 500 };
const random = () => Math.random();

/** The run ends with the program: auditors would not know its records. */
async function runProgram(draft: Partial<PlanDraft>, work: (parts: Programs) => Promise<void>) {
  const program = async ({ connect, context, stage }: ProgramEnvironment) => {
    const { computers } = context;
    await work({ client: connect, isRough: () => !context.isClosing, computers });
    stage.report({ property: "done", facts: [], at: stage.now, node: null });
  };
  const host = new ProgramHost(new Map([["test", program]]));
  const verdict = await host.run(new World(planOf({ ...EMPTY, ...draft }), [host]));
  expect(verdict).toMatchObject({ violation: { property: "done", facts: [] } });
}

interface Outcome {
  readonly value: string;
  /** Null: refused. Undefined: perhaps in the log. */
  readonly offset: number | null | undefined;
}

/** After its deadline a call has this long to report what happened. */
const LATE_MS = 150;

/**
 * The result of a call, or its error. A call ends by its deadline; only one that is aborted may
 * leave its outcome open before that.
 */
async function outcomeOf<Result>(
  call: Promise<Result>,
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<Result | CairnError> {
  const began = performance.now();
  const outcome = await call.catch((error) => {
    if (error instanceof CairnError) return error;
    throw error;
  });
  const tookMs = performance.now() - began;
  // The first attempt has a second, even if the client has less.
  expect(tookMs).toBeLessThan(Math.max(1000, timeoutMs) + LATE_MS);
  const isOpen = outcome instanceof CairnError && outcome.isOutcomeUnknown;
  if (isOpen && signal?.aborted === false) expect(tookMs).toBeGreaterThanOrEqual(timeoutMs);
  return outcome;
}

const NEVER = new AbortController().signal;

/** Not AbortSignal.timeout, which has the real clock. */
function abortedAfter(ms: number): AbortSignal {
  const over = new AbortController();
  setTimeout(() => over.abort(), ms);
  return over.signal;
}

/** Appends with a position of its own: what is in doubt is repeated, what is denied is not. */
async function produceAlone({ client, isRough }: Programs, name: string) {
  const timeoutMs = 200 + 2000 * random();
  const own = client({ timeoutMs });
  const outcomes: Outcome[] = [];
  let sequence = 0;
  for (let next = 0; isRough(); next++) {
    const value = `${name} ${next}`;
    let offset: Outcome["offset"];
    let isOutcomeUnknown = false;
    do {
      const signal = random() < 0.1 ? abortedAfter(30 * random()) : NEVER;
      const call = own.appendAs({ id: 1, epoch: 0, sequence }, [{ value }], { signal });
      const outcome = await outcomeOf(call, timeoutMs, signal);
      if (outcome instanceof CairnError) {
        // A later attempt that was refused says nothing about an earlier one.
        isOutcomeUnknown ||= outcome.isOutcomeUnknown;
        offset = isOutcomeUnknown ? undefined : null;
      } else offset = outcome.offset;
      await sleep(60 * random());
    } while (offset === undefined && isRough());
    if (typeof offset === "number") sequence++;
    outcomes.push({ value, offset });
  }
  own.close();
  return outcomes;
}

/** Commits a cursor many times, often without waiting. It never goes back behind a known commit. */
async function commit({ client, isRough }: Programs): Promise<number> {
  const timeoutMs = 300 + 3000 * random();
  const own = client({ timeoutMs });
  let [last, known] = [0, 0];
  while (isRough()) {
    const commits = Array.from({ length: 1 + Math.floor(random() * 4) }, async () => {
      const offset = ++last;
      const call = own.commitCursor("mail", offset, { anyOffset: true });
      const outcome = await outcomeOf(call, timeoutMs);
      if (outcome === undefined) known = Math.max(known, offset);
      return outcome?.isOutcomeUnknown;
    });
    // The last one is sent for all of them.
    expect(new Set(await Promise.all(commits)).size).toBe(1);
    const before = known;
    await succeeded(
      own.fetchCursor("mail").then(({ offset }) => {
        expect(offset).toBeGreaterThanOrEqual(before);
        expect(offset).toBeLessThanOrEqual(last);
      }),
    );
    await sleep(random() * 200);
  }
  own.close();
  // With the usual time, everything succeeds once the faults are over.
  const patient = client();
  await patient.commitCursor("mail", ++last, { anyOffset: true });
  expect((await patient.fetchCursor("mail")).offset).toBe(last);
  patient.close();
  return known;
}

/** What a conditional change is refused with if its condition does not hold. */
const REFUSED = ["cursor-mismatch", "cursor-not-found", "fenced-off", "end-offset-mismatch"];

interface Condition {
  readonly expected?: number;
  readonly signal: AbortSignal;
}
/** Moves to `to` or to another new place, and resolves to it. */
type Move = (own: CairnClient, to: number, condition: Condition) => Promise<number>;

/**
 * Moves something from one place to the next, as its only user: the condition always holds, so it
 * must not be refused. After an unknown outcome it is moved without a condition.
 */
async function advance({ client, isRough }: Programs, move: Move): Promise<void> {
  const timeoutMs = 300 + 3000 * random();
  const own = client({ timeoutMs });
  let at: number | null = null;
  for (let next = 1; isRough(); next++) {
    const signal = random() < 0.1 ? abortedAfter(30 * random()) : NEVER;
    const condition: Condition = at === null ? { signal } : { signal, expected: at };
    const outcome: number | Error = await move(own, next, condition).catch((error) => error);
    if (outcome instanceof Error) {
      expect(outcome).toBeInstanceOf(CairnError);
      const { code, isOutcomeUnknown } = outcome as CairnError;
      expect(REFUSED).not.toContain(code);
      if (isOutcomeUnknown) at = null;
    } else at = outcome;
    await sleep(random() * 60);
  }
  own.close();
}

const moveCursor: Move = async (own, to, condition) => {
  await own.commitCursor("place", to, { anyOffset: true, ...condition });
  return to;
};

const moveFence: Move = async (own, to, { expected, signal }) => {
  if (expected === undefined) await succeeded(own.createTopic("fenced"));
  await own.topic("fenced").fence(`${to}`, {
    partition: 0,
    signal,
    ...(expected === undefined ? {} : { expected: `${expected}` }),
  });
  return to;
};

/** The only writer of a topic knows where it ends. */
const moveEnd: Move = async (own, _to, { expected, signal }) => {
  if (expected === undefined) await succeeded(own.createTopic("alone"));
  const condition = expected === undefined ? {} : { expectedEndOffset: expected };
  const options = { partition: 0, signal, ...condition };
  const [{ offset }] = await own.topic("alone").append([{ value: "a" }], options);
  return offset + 1;
};

async function succeeded(call: Promise<unknown>): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return false;
  }
}

const SEEDS = Array.from({ length: cases(2) }, (_, at) => String(at + 1));

const LASTING = { atMs: 1500, forMs: 6000 };
/** The leader fails, and the others can go on without it. */
const FAULTS: InjectedFaults = [
  // It still answers clients, and knows no other leader.
  { kind: "one-way", from: [0, 1, 2], to: ["leader"], ...LASTING },
  { kind: "partition", side: ["leader"], ...LASTING },
  { kind: "one-way", from: ["leader"], to: [0, 1, 2], ...LASTING },
  { kind: "pause", node: "leader", ...LASTING },
  { kind: "crash", node: "leader", how: "power", atMs: 1500, downMs: 6000 },
];

test.each(someOf(FAULTS, 1))("no call fails while a majority works: %j", async (fault) => {
  const work = async ({ client }: Programs) => {
    const own = client({ timeoutMs: 5000 });
    while (performance.now() < LASTING.atMs + LASTING.forMs - 1000) {
      await own.append([{ value: "a" }]);
      await own.commitCursor("a", 1);
      await own.checkTail();
      await sleep(100);
    }
    own.close();
  };
  await runProgram({ mishaps: [fault], healAtMs: 7500 }, work);
});

test.each(SEEDS)("cursors, conditions and positions hold through faults, seed %s", async (seed) => {
  const network = { clientDropPerMille: 20, clientLatePerMille: 10 };
  const mishaps: InjectedFaults = [
    { kind: "crash", node: "leader", how: "power", atMs: 1200, downMs: 500 },
    { kind: "partition", side: ["leader"], atMs: 2600, forMs: 800 },
  ];
  await runProgram({ seed, network, mishaps, healAtMs: 5000 }, async (programs) => {
    const [outcomes, committed] = await Promise.all([
      produceAlone(programs, "a"),
      commit(programs),
      ...[moveCursor, moveFence, moveEnd].map((move) => advance(programs, move)),
    ]);
    const log: string[] = [];
    for await (const record of programs.client().read()) log.push(record.text());
    expect(Math.min(committed, log.length)).toBeGreaterThan(0);
    expect(new Set(log).size).toBe(log.length);
    for (const { value, offset } of outcomes) {
      if (offset === null) expect(log).not.toContain(value);
      else if (offset !== undefined) expect(log[offset]).toBe(value);
    }
  });
});

test("a read of a compacted topic ends if all its records were trimmed", async () => {
  await runProgram({}, async ({ client }) => {
    const own = client();
    await sleep(1000);
    await own.createTopic("keys", { settings: { cleanup: "compact" } });
    const topic = own.topic("keys");
    await topic.append([{ key: "a", value: "1" }]);
    expect(await topic.trim(1)).toBe(1);
    expect((await topic.read().next()).done).toBe(true);
  });
});

test("at least half of the default seeds have a producer, a reader and a consumer", () => {
  const plans = Array.from({ length: 1000 }, (_, seed) => drawSeed(`${seed}`, "quick"));
  const full = plans.filter(({ programs }) =>
    ["producer", "reader", "consumer"].every((wanted) =>
      programs?.some(({ kind }) => kind === wanted),
    ),
  );
  expect(full.length).toBeGreaterThanOrEqual(500);
});

const WITH_PROGRAMS = planOf({
  ...EMPTY,
  programs: [
    { kind: "producer", atMs: 0, times: 9, everyMs: 50 },
    { kind: "consumer", atMs: 0, forMs: 400 },
  ],
});

test("runs with programs are equal, also if they are started together", async () => {
  const [one, other] = await Promise.all([
    runPlanAsync(WITH_PROGRAMS),
    runPlanAsync(WITH_PROGRAMS),
  ]);
  expect(one.verdict).toBe("pass");
  expect(other).toEqual(one);
});

test("only programs can use the clock", async () => {
  const { verdict } = await runPlanAsync(WITH_PROGRAMS, [{ afterTurn: () => void Date.now() }]);
  expect(verdict).toBe("crash");
});

test("runPlan refuses programs", () => {
  expect(() => runPlan(WITH_PROGRAMS)).toThrow(BadPlan);
});
