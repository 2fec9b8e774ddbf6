// Turns the readings beside Kafka into the cells of tables: the figures, the CPU time, and the README's.

import { type Row, row } from "../row.ts";
import type { Contender } from "./systems.ts";

/** One system's part of a round. */
export interface Turn {
  /** The case's figure. */
  readonly value: number;
  /** The records or transactions. */
  readonly count: number;
  /** Of all nodes. */
  readonly cpuMs: number;
}

type Kind = Contender["kind"];
/** Each contender has a reading from each round. */
type Readings = ReadonlyMap<Contender, readonly number[]>;

export class Report {
  readonly rows: Row[] = [];
  readonly #setup: string;
  readonly #contenders: readonly Contender[];

  constructor(setup: string, contenders: readonly Contender[]) {
    this.#setup = setup;
    this.#contenders = contenders;
  }

  addTurns(what: string, turns: ReadonlyMap<Contender, readonly Turn[]>): void {
    const convert = (pick: (all: readonly Turn[]) => number[]): Readings =>
      new Map([...turns].map(([who, all]) => [who, pick(all)]));
    this.add(
      what,
      convert((all) => all.map(({ value }) => value)),
    );
    // The kernel counts CPU time in steps of 10 ms, so the turns are added up.
    const micros = convert((all) => [(1000 * sum(all, "cpuMs")) / sum(all, "count")]);
    this.#addLine(`${this.#setup}-cpu`, what.replace(", median ms", ""), micros, ["floor"]);
  }

  add(what: string, readings: Readings): void {
    this.#addLine(this.#setup, what, readings, ["kafka", "fsync"]);
  }

  /** A ratio is the median of the rounds' ratios. The manual shows no cell of the baseline. */
  #addLine(block: string, what: string, readings: Readings, divisors: readonly Kind[]): void {
    const find = (kind: Kind) => {
      const who = this.#contenders.find((each) => each.kind === kind);
      const values = [...readings].find(([each]) => each.kind === kind)?.[1];
      return who && values?.length ? { name: who.name, values } : null;
    };
    const addCell = (column: string, values: readonly number[], kinds: readonly Kind[]): void => {
      const cell = { ...row(`kafka ${block}`, what, quantile(values, 0.5), ""), column };
      if (Number.isFinite(cell.value))
        this.rows.push(kinds.includes("baseline") ? cell : { ...cell, block });
    };
    for (const { kind, name } of this.#contenders) addCell(name, find(kind)?.values ?? [], [kind]);
    const pairs = [
      ...[...divisors, "baseline" as const].map((kind): Kind[] => ["cairn", kind]),
      ...divisors.map((kind): Kind[] => ["baseline", kind]),
    ];
    for (const kinds of pairs) {
      const [above, below] = kinds.map(find);
      if (!above || !below) continue;
      // A system that has failed in a round has fewer readings.
      const ratios = above.values
        .slice(0, below.values.length)
        .map((value, at) => value / (below.values[at] as number));
      addCell(`${kinds[0] === "cairn" ? "" : `${above.name} `}÷ ${below.name}`, ratios, kinds);
    }
  }
}

const HEADLINE_CASES = [
  "append, 1 in flight",
  "append, 256 in flight",
  "append, 4,096 in flight",
  "read",
];
const HEADLINE_SETUPS: Readonly<Record<string, string>> = { one: "one node", three: "three nodes" };

/** Returns the README's few ratios. */
export function pickHeadlines(rows: readonly Row[]): Row[] {
  return rows.flatMap(({ block = "", column = "", value, case: what }) => {
    const setup = HEADLINE_SETUPS[block];
    if (setup === undefined || !column.startsWith("÷") || !HEADLINE_CASES.includes(what)) return [];
    const cell = row("kafka headlines", what, Number(value.toPrecision(2)), "");
    return { ...cell, block: "headlines", column: `${setup} ${column}` };
  });
}

function sum(turns: readonly Turn[], name: keyof Turn): number {
  return turns.reduce((total, turn) => total + turn[name], 0);
}

/** Interpolates between neighbours. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  const at = share * (sorted.length - 1);
  const [below = Number.NaN, above = Number.NaN] = [sorted[Math.floor(at)], sorted[Math.ceil(at)]];
  return below + (above - below) * (at % 1);
}
