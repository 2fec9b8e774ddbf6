// The results beside Kafka, as a Markdown table whose rows are printed as they are measured.

import { type Row, readable, row } from "../row.ts";

/** The readings of Cairn and, unless it runs alone, of its peer. Each position has a pair. */
export type Pairs = readonly (readonly number[])[];

export interface CpuTime {
  readonly unit: string;
  /** Of all nodes, for each system. */
  readonly nodes: readonly number[];
  /** Of the main thread of Cairn's leader. */
  readonly leader: number;
}

export class Report {
  readonly rows: Row[] = [];
  readonly #isPrinted: boolean;
  readonly #peer: string;

  constructor(isPrinted: boolean, peer: string) {
    this.#isPrinted = isPrinted;
    this.#peer = peer;
    const cpu = ["CPU of all nodes", `${peer}'s`, "leader's thread"];
    const head = ["", "Cairn", peer, "ratio (quartiles)", ...cpu];
    this.#print(head);
    this.#print(head.map(() => "---"));
  }

  add(what: string, unit: string, [ours = [], theirs]: Pairs, cpu: CpuTime | null = null): void {
    const [value, other] = [quantile(ours, 0.5), theirs && quantile(theirs, 0.5)];
    const ratios = theirs?.map((each, at) => (ours[at] as number) / each) ?? [];
    const [low, middle, high] = [0.25, 0.5, 0.75].map((share) => quantile(ratios, share));
    const spread = ratios.length > 1 ? ` (${short(low)} to ${short(high)})` : "";
    const times = [cpu?.nodes[0], cpu?.nodes[1], cpu?.leader];
    this.#print([
      `${what}: ${unit}`,
      readable(value),
      other === undefined ? "" : readable(other),
      other === undefined ? "" : `**${short(middle)}**${spread}`,
      ...times.map((ms) => (ms === undefined ? "" : `${short(ms)} ${cpu?.unit}`)),
    ]);
    const reference = other === undefined ? null : this.#peer;
    const first = row("kafka", what, value, unit, reference, other);
    this.rows.push(other === undefined ? first : { ...first, ratio: middle as number });
    if (cpu === null) return;
    this.rows.push(
      row("kafka", `${what}: nodes`, times[0] as number, cpu.unit, reference, times[1]),
      row("kafka", `${what}: leader's thread`, cpu.leader, cpu.unit),
    );
  }

  #print(cells: readonly string[]): void {
    if (this.#isPrinted) process.stdout.write(`| ${cells.join(" | ")} |\n`);
  }
}

/** Interpolates between neighbours. */
export function quantile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  const at = share * (sorted.length - 1);
  const [below = Number.NaN, above = Number.NaN] = [sorted[Math.floor(at)], sorted[Math.ceil(at)]];
  return below + (above - below) * (at % 1);
}

function short(value = Number.NaN): string {
  return value.toLocaleString("en-US", {
    maximumSignificantDigits: value >= 1 && value < 2 ? 3 : 2,
  });
}
