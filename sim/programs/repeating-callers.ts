// Callers without sequence numbers, such as webhooks. They append with idempotency keys, through the
// library or at any member as REST does, and repeat their requests at once, later and with other records.
// sim/checks/history/keyed-appends.ts judges the answers.

import { Caller } from "../../src/api/service/caller.ts";
import { type CairnClient, CairnError } from "../../src/client/client.ts";
import type { KeyedAppend } from "../clients/history.ts";
import { KEYED_TOPIC, type ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { repeat, servicesOf, within } from "./schedule.ts";

type Request = Omit<KeyedAppend, "answer">;
type Answer = KeyedAppend["answer"] | null;

const RETRY_MS = 150;

export class RepeatingCallers {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"repeating-callers">;
  readonly #clients: readonly [CairnClient, CairnClient];
  readonly #requests: Request[] = [];

  constructor(environment: ProgramEnvironment, planned: ProgramOf<"repeating-callers">) {
    this.#environment = environment;
    this.#planned = planned;
    // The second one waits for a paused leader.
    const { connect } = environment;
    this.#clients = [connect({ attemptTimeoutMs: 250 }), connect({ attemptTimeoutMs: 4000 })];
  }

  async run(): Promise<void> {
    const { prng, healed } = this.#environment;
    await sleep(this.#planned.atMs);
    if (await this.#create()) {
      const calls: Promise<unknown>[] = [];
      await repeat(this.#environment, { ...this.#planned, atMs: 0 }, () => {
        const request = this.#draw();
        calls.push(this.#call(request), this.#call(prng.pick(this.#requests)));
        if (prng.chance(1, 3)) calls.push(this.#call(request));
        if (prng.chance(1, 3)) calls.push(this.#call({ ...prng.pick(this.#requests), variant: 1 }));
        if (prng.chance(1, 8)) calls.push(this.#grow());
      });
      await Promise.all([healed, ...calls]);
      await Promise.all(this.#requests.map((request) => this.#call(request)));
      await this.#appendNew();
    }
    for (const client of this.#clients) client.destroy();
  }

  /** False if the faults end first. A cluster with old data must finish its upgrade for it. */
  async #create(): Promise<boolean> {
    const { context } = this.#environment;
    const { partitions, windowMs: idempotencyWindowMs } = this.#planned;
    const limits = { retentionMs: null, retentionBytes: null, cleanup: "delete" } as const;
    const settings = { ...limits, ...(idempotencyWindowMs !== null && { idempotencyWindowMs }) };
    const options = { partitions, settings, ifMissing: true };
    for (; !context.isClosing; await sleep(RETRY_MS)) {
      const error = await outcomeOf(this.#clients[0].createTopic(KEYED_TOPIC, options));
      if (error === undefined) return true;
      if (error.code !== "feature-unavailable") continue;
      for (const member of servicesOf(this.#environment))
        await within(member.call(({ admin }) => admin.finishUpgrade(new Caller("root"))));
    }
    return false;
  }

  #grow(): Promise<unknown> {
    const partitions = this.#planned.partitions + this.#environment.prng.between(1, 3);
    return outcomeOf(this.#clients[0].configureTopic(KEYED_TOPIC, { partitions }));
  }

  #draw(): Request {
    const count = this.#environment.prng.pick([1, 1, 2, 5]);
    const request = { key: `key-${this.#requests.length}`, variant: 0, count };
    this.#requests.push(request);
    return request;
  }

  /** The run fails unless a full table takes a new key once its windows have ended. */
  async #appendNew(): Promise<void> {
    const { stage, waitsFor } = this.#environment;
    if (stage.nodes.some(({ disk }) => disk.isBounded)) return;
    waitsFor("room for a new idempotency key");
    const request = this.#draw();
    while (!(await this.#call(request))) await sleep(RETRY_MS);
  }

  /** Makes one call. False if its answer says nothing about the key. */
  async #call(request: Request): Promise<boolean> {
    const { prng, stage } = this.#environment;
    const { key, variant, count } = request;
    // Every other record has no key of its own.
    const records = Array.from({ length: count }, (_, nth) => ({
      value: Buffer.from(`${key}/${variant}/${nth}`),
      ...((nth + count) % 2 === 0 && { key: Buffer.from(`${key}/${nth}`) }),
    }));
    const answer = await (prng.chance(1, 2)
      ? this.#callLibrary(key, records)
      : this.#callMember(key, records));
    if (answer !== null) stage.history.keyedAppends.push({ ...request, answer });
    return answer !== null;
  }

  async #callLibrary(idempotencyKey: string, records: { value: Buffer }[]): Promise<Answer> {
    const topic = this.#environment.prng.pick(this.#clients).topic(KEYED_TOPIC);
    const outcome = await outcomeOf(topic.append(records, { idempotencyKey }));
    if (!(outcome instanceof CairnError))
      return {
        parts: outcome.map(({ partition, offset, count }) => ({ partition, offset, count })),
      };
    if (outcome.code !== "idempotency-key-reused") return null;
    const { partition, offset } = outcome.facts;
    return { reusedAt: { partition: Number(partition), offset: Number(offset) } };
  }

  async #callMember(idempotencyKey: string, records: { value: Buffer }[]): Promise<Answer> {
    const members = servicesOf(this.#environment);
    if (members.length === 0) return null;
    const topic = { name: KEYED_TOPIC, partition: null };
    const request = { topic, records, idempotencyKey, mayForward: true } as const;
    const member = this.#environment.prng.pick(members);
    const result = await within(
      member.call(({ spreads }) => spreads.append(new Caller("root"), request)),
    );
    if (result?.fault?.code === "idempotency-key-reused") return { reusedAt: result.fault };
    if (result?.fault !== null) return null;
    const parts = result.parts.map(({ partition, offset, positions }) => {
      return { partition, offset, count: positions.length };
    });
    return { parts: parts.sort((a, b) => a.partition - b.partition) };
  }
}
