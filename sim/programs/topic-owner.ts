// The whole life of an ordinary user. It creates a topic that no other client writes to, raises its
// limit for large records, commits offsets, leaves, and returns after the faults. Each of its changes
// only goes forward, so it knows what every later answer must be:
//
// - a request that breaks a limit or a condition is refused;
// - a request is not refused for a reason that an acknowledged change has removed;
// - a second client, which may still talk to a deposed leader, sees every acknowledged change.

import { type CairnClient, CairnError } from "../../src/client/client.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { maybeReport, repeat, report, topicOf } from "./schedule.ts";
import { ProgramSend } from "./send.ts";
import type { ServedRecords } from "./served-records.ts";

type Planned = ProgramOf<"topic-owner">;

const RETRY_MS = 150;
/** For the key and the headers of a record. */
const SLACK_BYTES = 200;
/** The owner gives up on a paused leader. Its second client waits until that leader answers. */
const [SHORT_TIMEOUT, LONG_TIMEOUT] = [{ attemptTimeoutMs: 250 }, { attemptTimeoutMs: 4000 }];
/** These errors would deny an acknowledged change. */
const OUTDATED: ReadonlySet<CairnError["code"]> = new Set([
  "unknown-topic",
  "unknown-partition",
  "record-too-large",
  "offset-out-of-range",
]);

export class TopicOwner {
  readonly #environment: ProgramEnvironment;
  readonly #planned: Planned;
  readonly #id: number;
  readonly #served: ServedRecords;
  readonly #topic: string;
  /** What was acknowledged: the end of the topic, the offsets of groups, and the raised limit. */
  #end = 0;
  readonly #offsets = new Map<string, number>();
  #isRaised = false;
  #rounds = 0;

  constructor(
    environment: ProgramEnvironment,
    planned: Planned,
    id: number,
    served: ServedRecords,
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#id = id;
    this.#served = served;
    this.#topic = topicOf(planned);
  }

  async run(): Promise<void> {
    const { connect, healed } = this.#environment;
    await sleep(this.#planned.atMs);
    const [owner, second] = [connect(SHORT_TIMEOUT), connect(LONG_TIMEOUT)];
    const isCreated = await this.#create(owner);
    const looks: Promise<unknown>[] = [];
    // The second client finds the first leader.
    if (isCreated) looks.push(this.#append(second, 16));
    await repeat(this.#environment, { ...this.#planned, atMs: 0 }, async () => {
      const wasRaised = this.#isRaised;
      await this.#work(owner);
      looks.push(this.#look(second));
      if (this.#isRaised !== wasRaised) looks.push(this.#append(second, this.#planned.bytes));
    });
    owner.destroy();
    await Promise.all([healed, ...looks]);
    if (isCreated) await this.#comeBack(second);
    second.destroy();
  }

  /** False if the faults end first. A cluster that has lost a member early may never have topics. */
  async #create(client: CairnClient): Promise<boolean> {
    const settings = { retentionMs: null, retentionBytes: null };
    for (; !this.#environment.context.isClosing; await sleep(RETRY_MS)) {
      const options = { partitions: 1, settings, ifMissing: true };
      if (!(await outcomeOf(client.createTopic(this.#topic, options)))) return true;
    }
    return false;
  }

  async #work(client: CairnClient): Promise<void> {
    const [topic, { prng }] = [this.#topic, this.#environment];
    // A commit with an unknown outcome may arrive late, so each has a group of its own.
    const group = client.group(`${topic}-${this.#rounds++}`);
    await this.#append(client, 16);
    const end = this.#end;
    if (await this.#allowed("a commit", group.commit(topic, end)))
      this.#offsets.set(group.name, end);
    if (!this.#isRaised && this.#rounds > 1 && prng.chance(1, 2)) {
      const settings = { recordBytesMax: this.#planned.bytes + SLACK_BYTES };
      this.#isRaised = await this.#allowed("a setting", client.configureTopic(topic, { settings }));
    }
    const value = new Uint8Array(this.#planned.bytes + SLACK_BYTES + 1);
    const [what, request] = prng.pick<[string, () => Promise<unknown>]>([
      ["a record above the limit", () => client.topic(topic).append([{ value }])],
      [
        "a record for partition 1",
        () => client.topic(topic).append([{ value: "x" }], { partition: 1 }),
      ],
      ["a commit beyond the end", () => group.commit(topic, end + 1000)],
      ["a trim beyond the end", () => client.topic(topic).trim(end + 1000)],
    ]);
    if (!((await outcomeOf(request())) instanceof CairnError))
      report(this.#environment, "refusal-due", `${topic} must refuse ${what}`, "it was accepted");
  }

  /** True if it has got all answers. */
  async #look(client: CairnClient, offsets = [...this.#offsets].slice(-1)): Promise<boolean> {
    const topic = this.#topic;
    const expect = (what: string, least: number, read: Promise<number | undefined>) =>
      this.#allowed(
        `a read of ${what}`,
        read.then((got = -1) => {
          if (got >= least) return;
          const first = `${least} was acknowledged as ${what} in ${topic}`;
          report(this.#environment, "stale-read", first, `a later call has got ${got}`);
        }),
      );
    const end = client.describeTopic(topic).then(({ partitions }) => partitions[0]?.endOffset);
    const answers = await Promise.all([
      expect("the end", this.#end, end),
      ...offsets.map(([group, offset]) =>
        expect(
          `the offset of ${group}`,
          offset,
          client
            .group(group)
            .committed(topic)
            .then(([first]) => first),
        ),
      ),
    ]);
    return !answers.includes(false);
  }

  /** The run fails unless each step succeeds in the end, so no refusal may outlast the faults. */
  async #comeBack(client: CairnClient): Promise<void> {
    // A full disk may refuse a large record for good.
    const hasRoom = this.#environment.stage.nodes.every(({ disk }) => !disk.isBounded);
    const bytes = this.#isRaised && hasRoom ? this.#planned.bytes : 16;
    for (const step of [
      () => this.#look(client, [...this.#offsets]),
      () => this.#append(client, bytes),
      () => this.#allowed("a read", this.#readAll(client)),
    ])
      while (!(await step())) await sleep(RETRY_MS);
  }

  async #readAll(client: CairnClient): Promise<void> {
    const [topic, served] = [this.#topic, this.#served];
    let next = 0;
    for await (const record of client.topic(topic).read({ ifTrimmed: "earliest" })) {
      maybeReport(this.#environment, served.findMisread(topic, 0, next, record));
      next = record.offset + 1;
    }
    const logged = this.#environment.stage.history.loggedRecords(topic);
    const missed = logged.find(
      ({ offset, isTrimmed }) => offset >= next && offset < this.#end && !isTrimmed,
    );
    if (missed !== undefined)
      report(
        this.#environment,
        "poll-skip",
        `${topic} has offset ${missed.offset}`,
        `a read ends at ${next}`,
      );
  }

  async #append(client: CairnClient, bytes: number): Promise<boolean> {
    const options = { topic: this.#topic, partition: 0, count: 1, bytes };
    const send = new ProgramSend(this.#environment, this.#served, this.#id, options);
    const call = client.topic(this.#topic).append(send.records, { partition: 0 });
    const outcome = await outcomeOf(call);
    if (outcome instanceof CairnError) send.failed(outcome.isOutcomeUnknown ? "unknown" : "fail");
    else {
      send.acknowledged(outcome[0].offset);
      this.#end = Math.max(this.#end, outcome[0].offset + 1);
    }
    return this.#allowed(`a record of ${bytes} bytes`, call);
  }

  /** Whether a valid request has succeeded. Only a fault may make it fail. */
  async #allowed(what: string, call: Promise<unknown>): Promise<boolean> {
    const outcome = await outcomeOf(call);
    if (!(outcome instanceof CairnError)) return true;
    if (OUTDATED.has(outcome.code)) {
      const first = `acknowledged changes of ${this.#topic} allow ${what}`;
      report(this.#environment, "refusal-true", first, `it is refused: ${outcome.message}`);
    }
    return false;
  }
}
