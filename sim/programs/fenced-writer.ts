// A writer with Cairn's client, on a topic that the nodes declare in their settings. In each round it
// fences the topic with a new token, appends, and moves its cursor. A zombie has the earlier token, or none.
// Nobody else touches the topic or the cursor, so the writer knows what each answer must be.

import { type CairnClient, CairnError } from "../../src/client/client.ts";
import type { Offset } from "../../src/core/base/ids.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import { FOR_EVER_MS } from "../clients/client-controls.ts";
import { FENCED_TOPIC, type ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { repeat, report } from "./schedule.ts";

const RETRY_MS = 100;
const CURSOR = "fenced-writer";
const ZOMBIE = "zombie";

export class FencedWriter {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"fenced-writer">;
  readonly #id: number;
  /** The last round whose fence, and whose commit of the cursor, was acknowledged. */
  #fenced = 0;
  #committed: number | null = null;
  /** The faults ended during a change, whose outcome stays unknown. */
  #hasGivenUp = false;

  constructor(environment: ProgramEnvironment, planned: ProgramOf<"fenced-writer">, id: number) {
    this.#environment = environment;
    this.#planned = planned;
    this.#id = id;
  }

  async run(): Promise<void> {
    const { connect, healed } = this.#environment;
    const [writer, zombie] = [connect({ attemptTimeoutMs: 250 }), connect()];
    const looks: Promise<void>[] = [];
    await repeat(this.#environment, this.#planned, async () => {
      await this.#takeOver(writer);
      if (this.#hasGivenUp) return;
      looks.push(this.#haunt(zombie));
      await this.#work(writer);
      looks.push(this.#readCursor(zombie));
    });
    await Promise.all([healed, ...looks]);
    await this.#checkTopic(writer);
    await this.#checkTransactions(writer);
    if (this.#committed !== null && !this.#hasGivenUp) await this.#moveCursor(writer, null);
    for (const client of [writer, zombie]) client.destroy();
  }

  async #takeOver(client: CairnClient): Promise<void> {
    const [token, expected] = [tokenOf(this.#fenced + 1), tokenOf(this.#fenced)];
    const fence = () => outcomeOf(client.topic(FENCED_TOPIC).fence(token, { expected }));
    if (await this.#insist(`the fence ${token}`, "fenced-off", fence)) this.#fenced++;
  }

  async #work(client: CairnClient): Promise<void> {
    const fencingToken = tokenOf(this.#fenced);
    const records = [0, 1].map(() => ({ key: "key", value: `${this.#fenced}` }));
    const outcome = await outcomeOf(client.topic(FENCED_TOPIC).append(records, { fencingToken }));
    if (outcome instanceof CairnError && outcome.code === "fenced-off")
      this.#report("refusal-true", `an append with ${fencingToken} is refused`, "it is the token");
    if (await this.#moveCursor(client, this.#fenced)) this.#committed = this.#fenced;
  }

  /** The log shows whether the record was stored. */
  async #haunt(client: CairnClient): Promise<void> {
    const options = this.#fenced % 2 === 0 ? { fencingToken: tokenOf(this.#fenced - 1) } : {};
    await outcomeOf(client.topic(FENCED_TOPIC).append([{ value: ZOMBIE }], options));
  }

  /** Null deletes it. sim/checks/history/cursors.ts compares each attempt with the log. */
  #moveCursor(client: CairnClient, to: number | null): Promise<boolean> {
    const { context, stage } = this.#environment;
    const [offset, expected] = [to, this.#committed] as [Offset | null, Offset | null];
    return this.#insist(`the move of ${CURSOR} to ${to}`, "cursor-mismatch", async () => {
      const ttlMs = to === null ? 0 : FOR_EVER_MS + context.nextControl++;
      const question = { name: CURSOR, offset, ttlMs, expected };
      const call = context.history.begin(
        this.#id,
        { kind: "commit-cursor", ...question },
        stage.now,
      );
      const outcome = await outcomeOf(
        to === null
          ? client.deleteCursor(CURSOR, { expected: expected ?? 0 })
          : client.commitCursor(CURSOR, to, { expected, ttlMs, anyOffset: true }),
      );
      const isRefused = outcome instanceof CairnError && !outcome.isOutcomeUnknown;
      context.history.finish(call, isRefused ? "fail" : "unknown", null, stage.now);
      return outcome;
    });
  }

  async #readCursor(client: CairnClient): Promise<void> {
    const least = this.#committed;
    const fresh = { consistency: "linearizable" } as const;
    const read = this.#environment.prng.chance(1, 2)
      ? client.listCursors(CURSOR, fresh).then(([cursor]) => cursor)
      : client.fetchCursor(CURSOR, fresh);
    const got = await outcomeOf(read);
    if (got instanceof CairnError && got.code !== "cursor-not-found") return;
    const offset = got instanceof CairnError ? undefined : got?.offset;
    if (least !== null && (offset ?? -1) < least)
      this.#report(
        "cursor-read",
        `${CURSOR} was acknowledged at ${least}`,
        `a read gets ${offset}`,
      );
  }

  /**
   * Repeats a change that has a condition. After an attempt with an unknown outcome, the error
   * `mismatch` means that the attempt has succeeded. False if the faults end first.
   */
  async #insist(
    what: string,
    mismatch: CairnError["code"],
    attempt: () => Promise<unknown>,
  ): Promise<boolean> {
    for (let isCertain = true; ; await sleep(RETRY_MS)) {
      const outcome = await attempt();
      if (!(outcome instanceof CairnError)) return true;
      isCertain &&= !outcome.isOutcomeUnknown;
      if (outcome.code === mismatch) {
        if (isCertain) this.#report("refusal-true", `${what} is refused`, "its condition held");
        return true;
      }
      this.#hasGivenUp = this.#environment.context.isClosing;
      if (this.#hasGivenUp) return false;
    }
  }

  async #checkTopic(client: CairnClient): Promise<void> {
    const logged = this.#environment.stage.history.loggedRecords(FENCED_TOPIC);
    const values = logged.map(({ value }) => Buffer.from(value).toString());
    const late = values.findIndex(
      (value, at) => value === ZOMBIE || +value < +(values[at - 1] ?? 0),
    );
    if (late >= 0)
      this.#report(
        "fence-holds",
        `${FENCED_TOPIC} has ${values}`,
        `record ${late} had an old token, or none`,
      );
    const topics = await outcomeOf(client.listTopics({ sizes: true }));
    if (topics instanceof CairnError) return;
    // A cluster that has lost a member early may never have topics.
    const names = topics.map(({ name }) => name).filter((name) => name !== DEFAULT_TOPIC);
    if (names.length > 0 && !names.includes(FENCED_TOPIC))
      this.#report(
        "stale-read",
        `the cluster has only ${names}`,
        `all nodes declare ${FENCED_TOPIC}`,
      );
  }

  /** A fenced writer needs no transaction, so an operator finds none of it. */
  async #checkTransactions(client: CairnClient): Promise<void> {
    const open = await outcomeOf(client.listTransactions());
    const held = open instanceof CairnError ? [] : open.flatMap(({ partitions }) => partitions);
    if (held.some(({ topic }) => topic === FENCED_TOPIC))
      this.#report("response-true", `a transaction holds ${FENCED_TOPIC}`, "nobody has begun one");
    if (!((await outcomeOf(client.abortTransaction(CURSOR))) instanceof CairnError))
      this.#report("refusal-due", `the transaction ${CURSOR} was aborted`, "nobody has begun it");
  }

  #report(property: Parameters<typeof report>[1], ...facts: string[]): void {
    report(this.#environment, property, ...facts);
  }
}

/** Before the first round, the topic has no fence. */
function tokenOf(round: number): string {
  return round === 0 ? "" : `round-${round}`;
}
