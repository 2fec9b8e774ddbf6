// Lines of text in columns.

import { visible } from "../core/base/encoding/visible-text.ts";
import { paint } from "./terminal.ts";

type Row = readonly (string | number)[];

/** Returns a line for each row. Each column is as wide as its longest cell, and two spaces follow it. */
export function alignColumns(rows: readonly Row[]): string[] {
  const texts = rows.map((row) => row.map((cell) => visible(String(cell))));
  const widths: number[] = [];
  for (const cells of texts) {
    for (const [at, { length }] of cells.entries()) widths[at] = Math.max(widths[at] ?? 0, length);
  }
  const pad = (cell: string, at: number): string => cell.padEnd(widths[at] ?? 0);
  return texts.map((cells) => cells.map(pad).join("  ").trimEnd());
}

/** Returns a bold head and its rows, for standard output. Cells without a title are left out. */
export function drawTable(head: readonly string[], rows: readonly Row[]): string[] {
  const [first = "", ...rest] = alignColumns([
    head,
    ...rows.map((row) => row.slice(0, head.length)),
  ]);
  return [paint("bold", first, process.stdout), ...rest];
}
