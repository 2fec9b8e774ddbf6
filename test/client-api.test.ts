// The generated reference of the client finds every public member, and each one that lacks a comment.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { exportsOf, missingComments } from "../scripts/reference/declarations.ts";

const SOURCE = `
class Base { inherited(): void {} }
/** Described. */
export class Client extends Base {
  #hidden = 0;
  /** Described. */
  overloaded(a: string): void;
  overloaded(a: number): void;
  overloaded(a: unknown): void {}
  // Editors do not show this.
  get plain(): number { return 0; }
}
interface All { kept: string; omitted: string }
export interface Options extends Omit<All, "omitted"> {}
export interface Internal { unused: string }
`;

test("a missing comment is found through re-exports, base types and overloads", () => {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-api-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const index = path.join(folder, "index.ts");
  writeFileSync(path.join(folder, "source.ts"), SOURCE);
  writeFileSync(index, 'export type { Client, Options as Renamed } from "./source.ts";');
  const names = missingComments(exportsOf(index)).map((text) => /(\w+) is public/.exec(text)?.[1]);
  expect(names).toEqual(["overloaded", "plain", "inherited", "Renamed", "kept"]);
});
