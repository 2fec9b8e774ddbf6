// An operator grants and revokes the right to read, at any member, while each subject keeps reading at
// every member. A subject gets its right once and loses it once, so its history says what is true.

import { Caller } from "../../src/api/service/caller.ts";
import { isFault } from "../../src/core/base/faults.ts";
import { millis } from "../../src/core/base/ids.ts";
import type { AccessChange, AccessRule } from "../../src/core/entries/access.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import { takesPart } from "../cluster/quorums.ts";
import type { ProgramOf } from "../plan/programs.ts";
import type { NodeService } from "./node-service.ts";
import { type ProgramEnvironment, sleep } from "./program-host.ts";
import { report, servicesOf, within } from "./schedule.ts";

/** As docs/start/guarantees.md promises. */
export const REVOCATION_MS = 10_000;
const READ_EVERY_MS = 400;
const RETRY_MS = 100;
export const OVER_TLS = {
  method: "",
  peer: null,
  requestId: null,
  isSecure: true,
  span: null,
} as const;

interface Subject {
  readonly name: string;
  /** When the leader acknowledged its right. Infinite again once a revocation is sent. */
  grantedAt: number;
  /** When a member acknowledged the revocation. */
  revokedAt: number;
}

function ruleOf({ name }: Subject): AccessRule {
  return {
    principal: `User:${name}`,
    resourceType: "topic",
    name: DEFAULT_TOPIC,
    patternType: "literal",
    operation: "read",
    permission: "allow",
    host: "*",
  };
}

export class Rights {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"rights">;
  readonly #subjects: Subject[];
  /** The processes that have served a subject, and so know that the log has rules. */
  readonly #informed = new WeakSet<NodeService>();
  readonly #isRestored: boolean;
  #isOver = false;

  constructor(environment: ProgramEnvironment, planned: ProgramOf<"rights">) {
    this.#environment = environment;
    this.#planned = planned;
    this.#isRestored = environment.stage.plan.mishaps.some(({ kind }) => kind === "restore");
    this.#subjects = Array.from({ length: planned.times + 1 }, (_, nth) => ({
      name: `user-${nth}`,
      grantedAt: Infinity,
      revokedAt: Infinity,
    }));
  }

  /** The program does not end, and so the run fails, while a member refuses the subject that keeps its right. */
  async run(): Promise<void> {
    const { healed } = this.#environment;
    const [resident, ...others] = this.#subjects as [Subject, ...Subject[]];
    const reading = this.#keepReading();
    await sleep(this.#planned.atMs);
    const enable = { act: "enable", addRules: [ruleOf(resident)] } as const;
    await this.#insist(enable);
    await Promise.all([healed, ...others.map((subject, nth) => this.#live(subject, nth))]);
    if (this.#isRestored) {
      // The operator repeats what the backup may lack, as the manual says.
      await this.#insist({ ...enable, removeUsers: others.map(({ name }) => name) });
      await this.#insist({ act: "resume" });
    }
    const isServed = async (): Promise<boolean> =>
      (
        await Promise.all(
          this.#members.map((each) => each.computer.isOutside || this.#read(each, resident)),
        )
      ).every(Boolean);
    while (!(await isServed())) await sleep(RETRY_MS);
    this.#isOver = true;
    await reading;
  }

  /** Other nodes cannot confirm their rules, and no change waits for them. */
  get #members(): NodeService[] {
    const { latest } = this.#environment.context.quorums;
    return servicesOf(this.#environment).filter(
      ({ computer }) => latest === null || takesPart(computer, latest),
    );
  }

  async #live(subject: Subject, nth: number): Promise<void> {
    const { prng, stage } = this.#environment;
    const [rule, { everyMs }] = [ruleOf(subject), this.#planned];
    const isLate = nth % 3 === 2;
    if (isLate) await sleep(nth * everyMs);
    // An attempt without an answer could still arrive after the revocation.
    if (!(await this.#insist({ addRules: [rule] }, false))) return;
    subject.grantedAt = stage.now;
    await sleep((nth + 1) * everyMs);
    subject.grantedAt = Infinity;
    await this.#insist(
      prng.pick<Partial<AccessChange>>([
        { removeRules: [rule] },
        { removeUsers: [subject.name] },
        { addRules: [{ ...rule, permission: "deny" }] },
      ]),
    );
    subject.revokedAt = stage.now;
  }

  /** Repeats a change until it is acknowledged. False if an earlier attempt has an unknown outcome. */
  async #insist(change: Partial<AccessChange>, mayForward = true): Promise<boolean> {
    for (let isCertain = true; ; await sleep(RETRY_MS)) {
      const [member] = this.#environment.prng.shuffled(servicesOf(this.#environment));
      const caller = new Caller("root", OVER_TLS);
      const result = await within(
        member?.call(({ rights }) =>
          rights.change(caller, { act: "enable", ...change }, { mayForward }),
        ),
      );
      if (result && !isFault(result)) return isCertain;
      isCertain &&= result?.code === "not-leader";
      if (result?.code === "feature-unavailable")
        await within(member?.call(({ admin }) => admin.finishUpgrade(caller)));
    }
  }

  async #keepReading(): Promise<void> {
    for (; !this.#isOver; await sleep(READ_EVERY_MS))
      for (const member of servicesOf(this.#environment))
        for (const subject of this.#subjects) void this.#read(member, subject);
  }

  /** Whether the member has let the subject read. */
  async #read(member: NodeService, subject: Subject): Promise<boolean> {
    const { stage } = this.#environment;
    const [sentAt, wasInformed] = [stage.now, this.#informed.has(member)];
    const result = await within(
      member.call((service) => service.records.consume(new Caller(subject.name, OVER_TLS), 0)),
    );
    const code = isFault(result) ? result.code : result?.kind;
    const ago = (at: number): string => `${Math.round((sentAt - at) / 1000)} ms before`;
    const { name } = member.computer;
    if (
      code === "permission-denied" &&
      sentAt > subject.grantedAt &&
      wasInformed &&
      this.#members.includes(member) &&
      !this.#isRestored
    )
      report(
        this.#environment,
        "refusal-true",
        `${name} denied a read of ${subject.name}`,
        `its right was acknowledged ${ago(subject.grantedAt)}`,
      );
    if (code !== "consumed" && code !== "offset-out-of-range") return false;
    this.#informed.add(member);
    if (sentAt > subject.revokedAt + millis(REVOCATION_MS))
      report(
        this.#environment,
        "revocation-holds",
        `${name} served a read of ${subject.name}`,
        `its right was revoked ${ago(subject.revokedAt)}`,
      );
    return true;
  }
}
