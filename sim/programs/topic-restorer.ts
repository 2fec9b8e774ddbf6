// An operator who restores topics as `cairn backup restore-topic` does, and makes every mistake: a run
// is killed halfway, or hangs and goes on beside the next one, or is repeated after it has finished.
// Meanwhile a client tries to use the topic. It must find none, or all records of one run.

import { Metadata } from "../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../src/api/kafka/protocol/error-codes.ts";
import { checkTailCall } from "../../src/client/calls.ts";
import { type CairnClient, CairnError } from "../../src/client/client.ts";
import { helpersOf } from "../../src/client/groups/group-helpers.ts";
import { type ProgramOf, WORKERS_PREFIX } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { repeat, report } from "./schedule.ts";

const PARTITIONS = 2;
/** Each is an append of its own. */
const RECORDS = 6;
const SETTINGS = { cleanup: "delete", retentionMs: null, retentionBytes: null } as const;
const PAUSE_MS = 60;
const HANG_MS_MAX = 400;
const UNKNOWN_RUN = "some run";

export async function restoreTopics(
  environment: ProgramEnvironment,
  planned: ProgramOf<"topic-restorer">,
  id: number,
): Promise<void> {
  let count = 0;
  await repeat(environment, planned, () =>
    new Restore(environment, `${WORKERS_PREFIX}restored-${id}-${count++}`).run(),
  );
}

/**
 * Returns the run whose records these are, or null unless they are all of one run. Only those may be
 * missing that an operator has trimmed to make room; "" if that has left none.
 */
export function findWholeRun(
  records: readonly {
    readonly partition: number;
    readonly offset: number;
    readonly text: string;
  }[],
  trims: readonly { readonly partition: number; readonly endOffset: number }[],
): string | null {
  const [run = ""] = records[0]?.text.split(" ") ?? [];
  let found = 0;
  for (let nth = 0; nth < RECORDS; nth++) {
    const [partition, offset] = [nth % PARTITIONS, Math.floor(nth / PARTITIONS)];
    const record = records.find((each) => each.partition === partition && each.offset === offset);
    if (record?.text === `${run} ${nth}`) found++;
    else if (!trims.some((trim) => trim.partition === partition && offset < trim.endOffset))
      return null;
  }
  return found === records.length ? run : null;
}

/** All runs that restore one topic. */
class Restore {
  readonly #environment: ProgramEnvironment;
  readonly #topic: string;
  #runs = 0;
  /** Whether any run has asked to finish. Until then no client may find the topic. */
  #mayBeWhole = false;
  /** The run that has finished, according to its own answer or to a read. */
  #winner: string | null = null;
  #isOver = false;

  constructor(environment: ProgramEnvironment, topic: string) {
    this.#environment = environment;
    this.#topic = topic;
  }

  async run(): Promise<void> {
    const { connect, prng } = this.#environment;
    const client = connect();
    const watching = this.#watch(client);
    await this.#attempt("killed");
    const hanging = this.#attempt("hangs");
    await sleep(prng.below(HANG_MS_MAX));
    // The run fails unless repeating the command finishes the topic once the faults are over.
    while (this.#winner === null) {
      if (!(await this.#attempt("plain"))) await this.#read(client);
      await sleep(PAUSE_MS);
    }
    await Promise.all([hanging, this.#attempt("killed")]);
    this.#isOver = true;
    await watching;
    while (!(await this.#read(client))) await sleep(PAUSE_MS);
    client.destroy();
  }

  /** One run of the command. True if it has finished the topic. */
  async #attempt(fate: "killed" | "hangs" | "plain"): Promise<boolean> {
    const { connect, prng } = this.#environment;
    const [client, run] = [connect({ attemptTimeoutMs: 500 }), `run-${++this.#runs}`];
    const stopsAt = fate === "plain" ? -1 : prng.below(RECORDS + 1);
    const copy = async (): Promise<boolean> => {
      const options = { partitions: PARTITIONS, settings: SETTINGS };
      const topic = await helpersOf(client).client.topics.beginRestore(this.#topic, options, run);
      for (let nth = 0; nth <= RECORDS; nth++) {
        if (nth === stopsAt) await sleep(prng.below(HANG_MS_MAX));
        if (nth === stopsAt && fate === "killed") return false;
        if (nth < RECORDS) await topic.append(nth % PARTITIONS, [{ value: `${run} ${nth}` }]);
      }
      this.#mayBeWhole = true;
      await topic.finish(SETTINGS);
      this.#hasWon(run, `${run} has finished`);
      return true;
    };
    const outcome = await outcomeOf(copy());
    client.destroy();
    return outcome === true;
  }

  async #watch(client: CairnClient): Promise<void> {
    const [name, { prng }] = [this.#topic, this.#environment];
    const { call } = helpersOf(client).client;
    const succeeds = async (made: Promise<unknown>): Promise<boolean> =>
      !((await outcomeOf(made)) instanceof CairnError);
    const uses: [string, () => Promise<boolean>][] = [
      ["read it", () => this.#read(client)],
      ["described it", () => succeeds(client.describeTopic(name))],
      // The library would describe the topic first.
      ["got its end", () => succeeds(call(checkTailCall(undefined, { name, partition: 0 })))],
      ["configured it", () => succeeds(client.configureTopic(name, { settings: SETTINGS }))],
      ["found it in Kafka's metadata", () => this.#isInMetadata()],
    ];
    for (; !this.#isOver; await sleep(prng.below(PAUSE_MS))) {
      const [what, use] = prng.pick(uses);
      if ((await use()) && !this.#mayBeWhole)
        this.#report(`a client has ${what}`, "no run has asked to finish");
    }
  }

  async #isInMetadata(): Promise<boolean> {
    const { context, prng, dialKafka } = this.#environment;
    const socket = dialKafka(prng.pick(context.computers).address);
    const response = await socket?.send(Metadata, { topics: [{ name: this.#topic }] }, 500);
    socket?.close();
    return response?.topics[0]?.errorCode === ERROR.none;
  }

  /** True if it has read the topic to its end. */
  async #read(client: CairnClient): Promise<boolean> {
    const winner = this.#winner;
    const records = await outcomeOf(Array.fromAsync(client.topic(this.#topic).read()));
    if (records instanceof CairnError) {
      const isAbsent = records.code === "unknown-topic" || records.code === "topic-deleted";
      if (isAbsent && winner !== null)
        this.#report(`${winner} has finished`, `a later read fails: ${records.message}`);
      return false;
    }
    const trims = this.#environment.context.history.roomTrims;
    const run = findWholeRun(
      records.map((record) => ({
        partition: record.partition,
        offset: record.offset,
        text: record.text(),
      })),
      trims.filter(({ name }) => name === this.#topic),
    );
    const values = records.map((record) => record.text()).join(", ");
    if (run === null) this.#report(`a read gets [${values}]`, `each run has ${RECORDS} records`);
    else if (run !== "") this.#hasWon(run, `a read gets the records of ${run}`);
    // The topic is finished, and only a trim hides by which run.
    else this.#winner ??= UNKNOWN_RUN;
    return true;
  }

  #hasWon(run: string, proof: string): void {
    if (this.#winner === null || this.#winner === UNKNOWN_RUN) this.#winner = run;
    if (this.#winner !== run) this.#report(`${this.#winner} has finished`, proof);
  }

  #report(first: string, second: string): void {
    report(this.#environment, "topic-whole", `${this.#topic}: ${first}`, second);
  }
}
