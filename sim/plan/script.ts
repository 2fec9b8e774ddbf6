// What one row of the table adds to a plan: requests, faults and options. Rows do not know each
// other. A row is left out of a plan if its traits conflict with those of an earlier row.

import type { Prng } from "../../src/core/base/prng.ts";
import type { FaultTarget, Plan, PlanDraft } from "./plan.ts";
import { BETWEEN_NODES, conflictsOf, type Trait, traitsOf } from "./traits.ts";

type Operation = PlanDraft["operations"][number];
type TimedFault = PlanDraft["mishaps"][number];
type Untimed<Each> = Each extends unknown ? Omit<Each, "client" | "atMs"> : never;
export type ScriptedRequest = Untimed<Operation>;
export type ScriptedFault = Untimed<TimedFault>;
export type Options = Partial<Plan["options"]>;
export type Settings = Partial<Omit<PlanDraft, "operations" | "mishaps" | "options">>;
/** A client. It sends its requests one after the other, from `atMs` on. */
export type Sender = (atMs: number, ...requests: ScriptedRequest[]) => void;
export type ScriptRows = Readonly<Record<string, (script: Script) => void>>;

/** The numbers that rows may use. */
const [CLIENTS, TOPICS, GROUPS, PROGRAMS] = [256, 32, 7, 15];

/** What the rows of a plan have decided so far. */
export interface Decisions {
  /** Options that no row has asked for. */
  readonly defaults: Plan["options"];
  options: Options;
  settings: Settings;
  readonly traits: Set<Trait>;
  readonly excluded: Set<Trait>;
  readonly used: { clients: number; topics: number; groups: number; programs: number };
}

export function places(count: number): number[] {
  return Array.from({ length: count }, (_, place) => place);
}

/** A script's times count from the beginning of its row. */
export class Script {
  readonly prng: Prng;
  readonly operations: Operation[] = [];
  readonly programs: NonNullable<PlanDraft["programs"]> = [];
  readonly faults: TimedFault[] = [];
  /** How long the row lasts. Workloads and faults read it; the other rows set it. */
  forMs: number;
  /** Three different founders. The first one leads when a scene or an ending begins. A sole founder is all three. */
  readonly leader: number;
  readonly follower: number;
  readonly other: number;
  readonly #before: Decisions;
  readonly #own: Decisions;
  #isSkipped = false;

  constructor(prng: Prng, before: Decisions, forMs: number, follower: number) {
    this.prng = prng;
    this.forMs = forMs;
    this.#before = before;
    this.#own = { ...before, traits: new Set(), excluded: new Set(), used: { ...before.used } };
    this.follower = follower;
    [this.leader = 0, this.other = 0] = prng.shuffled(this.founders.filter((n) => n !== follower));
  }

  get options(): Plan["options"] {
    return { ...this.#own.defaults, ...this.#own.options };
  }

  get settings(): Settings {
    return this.#own.settings;
  }

  /** The nodes of the first cluster, with those that are no members at first. */
  get nodes(): number[] {
    return places((this.settings.nodes ?? 3) - (this.settings.second?.nodes ?? 0));
  }

  get founders(): number[] {
    return this.nodes.slice(0, this.settings.founders ?? undefined);
  }

  /** The time that a cluster needs to replace its leader. */
  get electionMs(): number {
    return this.options.electionTimeoutMaxMs + 100;
  }

  pick<const Choices extends readonly unknown[]>(...choices: Choices): Choices[number] {
    return this.prng.pick(choices);
  }

  oneIn(count: number): boolean {
    return this.prng.chance(1, count);
  }

  node(): number {
    return this.prng.pick(this.nodes);
  }

  /** Often the leader, because most dangerous things happen there. */
  target(): FaultTarget {
    return this.prng.chance(2, 5) ? "leader" : this.node();
  }

  /** Repeats a request evenly until the row ends. */
  spread(times: number): { times: number; everyMs: number } {
    return { times, everyMs: Math.floor(this.forMs / times) };
  }

  /** Cuts the row into equal parts, and draws a time early in each. */
  moments(count: number): number[] {
    const { everyMs } = this.spread(count);
    return places(count).map((nth) => nth * everyMs + this.prng.below(Math.ceil(everyMs / 2)));
  }

  /** A topic that no other row uses. Topics with odd numbers are compacted. */
  topic(isCompacted = false): number {
    this.#own.used.topics += 2;
    return this.#own.used.topics - (isCompacted ? 1 : 2);
  }

  group(): number {
    return this.#own.used.groups++;
  }

  clientNumber(): number {
    return this.#own.used.clients++;
  }

  client(): Sender {
    const client = this.clientNumber();
    return (atMs, ...requests) => {
      for (const request of requests) this.operations.push({ ...request, client, atMs });
    };
  }

  /** A new client sends these requests. */
  send(atMs: number, ...requests: ScriptedRequest[]): void {
    this.client()(atMs, ...requests);
  }

  /** Leaves out the faults between nodes if there is only one. */
  strike(atMs: number, ...faults: ScriptedFault[]): void {
    for (const fault of faults)
      if (this.nodes.length > 1 || !BETWEEN_NODES.has(fault.kind))
        this.faults.push({ ...fault, atMs });
  }

  /** Asks for options. Earlier rows' values win, and a focused plan then leaves this row out. */
  tune(options: Options): void {
    for (const name of Object.keys(options) as (keyof Options)[])
      this.prefer(!(name in this.#before.options) || this.#before.options[name] === options[name]);
    if (typeof options.retentionMs === "number") this.claim("age limit");
    this.#own.options = { ...this.#own.options, ...options, ...this.#before.options };
  }

  set(settings: Settings): void {
    this.#own.settings = { ...this.settings, ...settings };
  }

  /** The row is left out unless the condition holds. */
  require(condition: boolean): void {
    if (!condition) this.#isSkipped = true;
  }

  /** Like `require`, but unfocused plans ignore the condition. */
  prefer(condition: boolean): void {
    this.require(condition || this.has("unfocused"));
  }

  /** Declares traits that do not follow from the kinds of the row's requests and faults. */
  claim(...traits: Trait[]): void {
    for (const trait of traits) this.#own.traits.add(trait);
  }

  /** No other row may have these traits. That needs a reason in Cairn (sim/README.md). */
  exclude(...traits: Trait[]): void {
    for (const trait of traits) this.#own.excluded.add(trait);
  }

  /** These traits would often spoil what the row aims at. It meets them only in unfocused plans. */
  avoid(...traits: Trait[]): void {
    if (!this.has("unfocused")) this.exclude(...traits);
  }

  /** Workloads and random faults go on until this time, or later if another row needs that. */
  runUntil(atMs: number): void {
    this.claim("own schedule");
    this.set({ healAtMs: Math.max(atMs, this.settings.healAtMs ?? 0) });
  }

  has(trait: Trait): boolean {
    return this.#before.traits.has(trait);
  }

  allows(trait: Trait): boolean {
    return !this.#before.excluded.has(trait);
  }

  /** The decisions with those of this row, or null if it does not fit. */
  merged(): Decisions | null {
    const { used, traits, excluded } = this.#own;
    for (const { kind } of [...this.operations, ...this.faults]) this.claim(...traitsOf(kind));
    for (const trait of traits) this.exclude(...conflictsOf(trait, !this.has("unfocused")));
    this.require(used.clients <= CLIENTS && used.topics <= TOPICS && used.groups <= GROUPS);
    used.programs += this.programs.length;
    this.require(used.programs <= PROGRAMS);
    for (const trait of traits) this.require(this.allows(trait));
    for (const trait of excluded) this.require(!this.has(trait));
    if (this.#isSkipped) return null;
    return {
      ...this.#own,
      traits: new Set([...this.#before.traits, ...traits]),
      excluded: new Set([...this.#before.excluded, ...excluded]),
    };
  }
}
