// Deletes, recreates, trims and resets a group and each of its helpers, with two workers running or stopped.
// Afterwards nothing may have run twice, the count must be right, and every loss must have been named.

import { afterAll, beforeAll, expect, test, vi } from "vitest";
import type {
  CairnClient,
  connect,
  Delivery,
  RunningWorker,
  TopicRecord,
} from "../../../../src/client/client.ts";
import { startCluster, type TestCluster } from "../../../../src/exports/testing.ts";
import { measureLag } from "../../../../src/terminal/effects/group-facts.ts";

interface Row {
  act(shop: Shop): Promise<unknown>;
  /** The act's warning or refusal. Without it, there must be none. */
  readonly says?: RegExp;
  /** The act is refused with that text, and then forced. */
  readonly needsForce?: true;
  /** The act is refused while the group has members. */
  readonly needsStop?: true;
  /** The letters that wait afterwards. */
  readonly letters?: readonly string[];
  readonly retries?: number;
  /** The finished records that the act asks to repeat. */
  readonly repeats?: readonly string[];
  /** The count is missing until a worker starts or writes a letter. */
  readonly isUncounted?: true;
}

const KEEPS_RETRY = /retry-1h\S+ keeps 1 waiting retry/;
const LOSES_RETRY = { says: /deletes 1 waiting retry/, retries: 0, needsForce: true } as const;
const LOSES_LETTERS = {
  says: /deletes 2 waiting dead letters/,
  letters: [],
  needsForce: true,
} as const;
const UNSETTLES = {
  says: /wait again/,
  letters: ["bad0", "bad1", "bad2", "bad3"],
  repeats: ["bad1"],
  needsForce: true,
} as const;

/** A group has no records to trim. To reset a topic means to reset the group that reads it. */
const TABLE: Record<string, Row> = {
  "delete the group": { act: (s) => s.group.delete(), needsStop: true, says: KEEPS_RETRY },
  "recreate the group": {
    act: (s) => s.group.delete().then(() => s.group.reset(s.source, "end", { create: true })),
    needsStop: true,
    says: KEEPS_RETRY,
  },
  "reset the group to the end": {
    act: (s) => s.group.reset(s.source, "latest"),
    needsStop: true,
    says: KEEPS_RETRY,
  },
  "reset the group to the start": {
    act: (s) => s.group.reset(s.source, "begin", { partition: 0 }),
    needsStop: true,
    says: KEEPS_RETRY,
    repeats: ["good", "flaky0"],
  },
  "delete the source": { act: (s) => s.client.deleteTopic(s.source) },
  "recreate the source": { act: (s) => s.recreate(s.source) },
  "trim the source": { act: (s) => s.trim(s.source) },
  "delete finished retries": { act: (s) => s.client.deleteTopic(s.soon) },
  "recreate finished retries": { act: (s) => s.recreate(s.soon) },
  "trim finished retries": { act: (s) => s.trim(s.soon) },
  "reset finished retries": { act: (s) => s.group.reset(s.soon, "end"), needsStop: true },
  "delete waiting retries": { act: (s) => s.client.deleteTopic(s.late, s.removal), ...LOSES_RETRY },
  "recreate waiting retries": { act: (s) => s.recreate(s.late), ...LOSES_RETRY },
  "trim waiting retries": { act: (s) => s.trim(s.late), ...LOSES_RETRY },
  "reset waiting retries": {
    act: (s) => s.group.reset(s.late, "end"),
    needsStop: true,
    says: /skips 1 waiting retry/,
    retries: 0,
  },
  "delete the letters": { act: (s) => s.client.deleteTopic(s.dead, s.removal), ...LOSES_LETTERS },
  "recreate the letters": { act: (s) => s.recreate(s.dead), ...LOSES_LETTERS },
  "trim all letters": { act: (s) => s.trim(s.dead), ...LOSES_LETTERS },
  "trim some letters": {
    act: (s) => s.client.topic(s.dead).trim(2, s.removal),
    needsForce: true,
    says: /deletes 1 waiting dead letter /,
    letters: ["bad2"],
  },
  "delete .waiting": {
    act: (s) => s.counter.delete(),
    says: /keeps 2 waiting dead letters/,
    isUncounted: true,
  },
  "recreate .waiting": {
    act: (s) => s.counter.delete().then(() => s.counter.reset(s.dead, "begin", { create: true })),
    says: /set to their number/,
  },
  "reset .waiting": { act: (s) => s.counter.reset(s.dead, "end"), says: /set to their number/ },
  "delete .replayed": {
    act: (s) => s.client.deleteTopic(`${s.dead}.replayed`, s.removal),
    ...UNSETTLES,
  },
  "recreate .replayed": { act: (s) => s.recreate(`${s.dead}.replayed`), ...UNSETTLES },
  "trim .replayed": { act: (s) => s.trim(`${s.dead}.replayed`), says: /^change-refused/ },
};

/** One group with all its helpers. A record's value says how the handler treats it. */
class Shop {
  readonly client: CairnClient;
  readonly group;
  readonly counter;
  readonly source: string;
  readonly soon: string;
  readonly late: string;
  readonly dead: string;
  readonly finished: string[] = [];
  isRepaired = false;
  readonly removal = { force: false };
  readonly #other: CairnClient;
  readonly #workers: { readonly stop: AbortController; readonly worker: RunningWorker }[] = [];

  constructor(name: string, client: CairnClient, other: CairnClient) {
    this.client = client;
    this.#other = other;
    this.source = `${name}-jobs`;
    this.soon = `${name}.retry-1ms.${this.source}`;
    this.late = `${name}.retry-1h.${this.source}`;
    this.dead = `${this.source}-dead`;
    this.group = client.group(name);
    this.counter = client.group(`${this.dead}.waiting`);
  }

  /** Leaves finished records and retries, one waiting retry, and four letters of which two wait. */
  async prepare(): Promise<void> {
    await this.start();
    await this.process(["good", "flaky0"], ["flaky1", "late", "bad0", "bad1", "bad2", "bad3"]);
    this.isRepaired = true;
    await this.client.retryDeadLetter(this.dead, { offset: 1 });
    await this.client.discardDeadLetter(this.dead, { offset: 3 });
    await this.process();
    this.isRepaired = false;
  }

  async start(): Promise<void> {
    await this.client.createTopic(this.source, { partitions: 2, ifMissing: true });
    const handle = (record: TopicRecord, { attempt }: Delivery) => {
      const value = record.text();
      if (value.startsWith("bad") && !this.isRepaired) throw new RangeError(value);
      if (value === "late" || (value.startsWith("flaky") && attempt === 1)) throw new Error(value);
      this.finished.push(value);
    };
    for (const client of this.#workers.length === 0 ? [this.client, this.#other] : []) {
      const stop = new AbortController();
      const worker = client.group(this.group.name).work(this.source, handle, {
        from: "latest",
        retries: 0,
        retryDelaysMs: [1, 3_600_000],
        isRetryable: (error) => !(error instanceof RangeError),
        deadLetter: this.dead,
        onError() {},
        signal: stop.signal,
      });
      this.#workers.push({ stop, worker });
    }
    const owners = async () => {
      const { positions } = await this.group.describe();
      return new Set(positions.flatMap((at) => (at.topic === this.source && at.member) || [])).size;
    };
    await vi.waitUntil(
      async () => this.#workers.every(({ worker }) => worker.isReady) && (await owners()) === 2,
      PATIENCE,
    );
  }

  async stop(): Promise<void> {
    for (const { stop } of this.#workers) stop.abort();
    await Promise.all(this.#workers.splice(0).map(({ worker }) => worker));
  }

  /** Appends values by partition, and waits until only the retries of an hour are left. */
  async process(...values: string[][]): Promise<void> {
    for (const [partition, some] of values.entries())
      await this.client.topic(this.source).append(
        some.map((value) => ({ value })),
        { partition },
      );
    await vi.waitUntil(async () => {
      const { positions } = await this.group.describe();
      return positions.every((at) => at.topic === this.late || measureLag(at) === 0);
    }, PATIENCE);
  }

  async recreate(name: string): Promise<void> {
    const { partitions, settings } = await this.client.describeTopic(name);
    const options = { partitions: partitions.length, settings };
    await Promise.all([
      this.client.deleteTopic(name, this.removal),
      this.client.createTopic(name, options),
    ]);
  }

  async trim(name: string): Promise<void> {
    const { partitions } = await this.client.describeTopic(name);
    for (const [partition, { endOffset }] of partitions.entries())
      await this.client.topic(name).trim(endOffset, { partition, ...this.removal });
  }

  async countedLetters(): Promise<number> {
    return (await this.counter.describe()).positions.reduce((sum, at) => sum + measureLag(at), 0);
  }

  async waitingRetries(): Promise<number> {
    let count = 0;
    for (const { topic, partition, offset } of (await this.group.describe()).positions) {
      const options = { partition, from: offset ?? 0, ifTrimmed: "earliest" } as const;
      if (topic === this.late)
        for await (const _ of this.client.topic(topic).read(options)) count++;
    }
    return count;
  }
}

const PATIENCE = { timeout: 60_000, interval: 100 };

/** Declares the tests. `connectOther` is the library of the second worker. */
export function testGroupHelpers(connectOther: typeof connect): void {
  let cluster: TestCluster;
  let other: CairnClient;
  let shops = 0;
  const warned: string[] = [];

  beforeAll(async () => {
    cluster = await startCluster({ kafka: false, electionTimeoutMs: 1000 });
    other = connectOther({ addresses: cluster.addresses });
    vi.spyOn(process, "emitWarning").mockImplementation((text, options) => {
      if (Object(options).code === "CAIRN_WAITING_WORK") warned.push(`${text}`);
    });
  });

  afterAll(async () => {
    other.close();
    await cluster.stop();
    vi.restoreAllMocks();
  });

  const cases = Object.entries(TABLE).flatMap(([name, row]) =>
    ["running", "stopped"].map((state) => [name, state, row] as const),
  );
  test.concurrent.each(cases)("%s while the workers are %s", async (_, state, row) => {
    const shop = new Shop(`shop${shops++}x`, cluster.client, other);
    const isRefused = row.needsStop && state === "running";
    const expected: Partial<Row> = isRefused ? { says: /^group-in-use$/ } : row;
    const { says = /^$/, letters = ["bad0", "bad2"], retries = 1, repeats = [] } = expected;
    await shop.prepare();
    if (state === "stopped") await shop.stop();

    const refusals = await row.act(shop).then(
      () => [],
      ({ code, message }) => [row.needsForce ? `${code}: ${message}` : `${code}`],
    );
    if (row.needsForce) {
      expect(refusals.join()).toMatch(/^change-refused: .*pass force: true/);
      expect([await shop.countedLetters(), await shop.waitingRetries()]).toEqual([2, 1]);
      shop.removal.force = true;
      await row.act(shop);
    }
    const said = [...refusals, ...warned.filter((text) => text.includes(shop.group.name))];
    expect(said.join("\n")).toMatch(says);
    if (!row.isUncounted) expect(await shop.countedLetters()).toBe(letters.length);

    await shop.start();
    await shop.process(["flaky2", "bad4"], ["flaky3", "bad5"]);
    await vi.waitFor(
      async () => expect(await shop.countedLetters()).toBe(letters.length + 2),
      PATIENCE,
    );
    shop.isRepaired = true;
    await shop.client.replayDeadLetters(shop.dead);
    await shop.process();
    await shop.stop();
    const once = new Set([
      ..."good flaky0 flaky1 flaky2 flaky3 bad1 bad4 bad5".split(" "),
      ...letters,
    ]);
    expect(shop.finished.sort()).toEqual([...once, ...repeats].sort());
    expect([await shop.countedLetters(), await shop.waitingRetries()]).toEqual([0, retries]);
  });
}
