// The form of every measurement, and its output as a table.

/** How long a bench may take. */
export type Size = "quick" | "usual" | "long";

export interface Row {
  readonly bench: string;
  readonly case: string;
  readonly value: number;
  readonly unit: string;
  /** What the value is compared with, measured in the same run if possible. */
  readonly reference: string | null;
  readonly referenceValue: number | null;
  /** value / referenceValue; null without a reference. */
  readonly ratio: number | null;
  /** The least and the greatest ratio of a round, if two builds took turns. */
  readonly ratioRange?: readonly [number, number];
  /** The table of the manual that shows the row. See pages.ts. */
  readonly block?: string;
  /** The row's column in that table. Rows with the same `case` then share a line. */
  readonly column?: string;
  /** The other systems of the run, with their versions. */
  readonly peers?: readonly string[];
}

/** Marks rows for a table of the manual. */
export function inBlock(block: string, rows: readonly Row[], peers: readonly string[] = []): Row[] {
  return rows.map((one) => ({ ...one, block, peers }));
}

/** A row with its ratio. */
export function row(
  bench: string,
  what: string,
  value: number,
  unit: string,
  reference: string | null = null,
  referenceValue: number | null = null,
): Row {
  const other = reference === null ? null : referenceValue;
  const ratio = other === null || other === 0 ? null : value / other;
  return { bench, case: what, value, unit, reference, referenceValue: other, ratio };
}

/** A number with three significant digits and separated thousands. */
export function readable(value: number): string {
  return value.toLocaleString("en-US", { maximumSignificantDigits: 3 });
}

/** The rows as an aligned table. */
export function table(rows: readonly Row[]): string {
  const cells = rows.map((one) => [
    one.case,
    `${readable(one.value)} ${one.unit}`,
    one.ratio === null ? "" : `${one.ratio.toFixed(2)} x`,
    one.ratioRange?.map((ratio) => ratio.toFixed(2)).join(" to ") ?? "",
    one.reference === null ? "" : `${one.reference} (${readable(one.referenceValue ?? 0)})`,
  ]);
  const widths = [0, 1, 2, 3, 4].map((at) =>
    Math.max(...cells.map((line) => (line[at] ?? "").length)),
  );
  return cells
    .map((line) =>
      line
        .map((cell, at) => pad(cell, widths[at] ?? 0, at))
        .join("  ")
        .trimEnd(),
    )
    .join("\n");
}

function pad(cell: string, width: number, column: number): string {
  return column === 1 || column === 2 ? cell.padStart(width) : cell.padEnd(width);
}
