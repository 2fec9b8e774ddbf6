// Names a mutant by its function and not by its line, so that the name outlives edits elsewhere.

import { hash } from "node:crypto";
import { parse } from "@babel/parser";
import type { Node } from "@babel/types";
import { type Change, nameOf, spanOf } from "./mutants.ts";

export interface NamedChange extends Change {
  /** The file and the function, method or field, such as `raft/quorum Quorum.has`. */
  readonly scope: string;
  /** A hash of that function, without its comments and layout. */
  readonly code: string;
  /** The change in short, which is unique within the function. */
  readonly label: string;
  /** A hash of all three. */
  readonly key: string;
}

const SHOWN_CHARACTERS = 90;

export function nameChanges(file: string, text: string, changes: readonly Change[]): NamedChange[] {
  const { program, comments } = parse(text, { sourceType: "module", attachComment: false });
  let bare = text;
  for (const { start = 0, end = 0 } of comments ?? [])
    bare = bare.slice(0, start) + " ".repeat(end - start) + bare.slice(end);
  const ordered = changes.toSorted((a, b) => a.start - b.start || b.end - a.end);
  return program.body.flatMap(listScopes).flatMap(([name, node]) => {
    const [start, end] = spanOf(node);
    const scope = `${file.replace(/\.js$/, "")} ${name}`;
    const code = shortHash(bare.slice(start, end).replace(/\s+/g, ""));
    const counts = new Map<string, number>();
    const own = ordered.filter((change) => change.start >= start && change.end <= end);
    return own.map((change) => {
      const short = `${shorten(bare.slice(change.start, change.end))} => ${shorten(change.to)}`;
      const nth = (counts.get(short) ?? 0) + 1;
      counts.set(short, nth);
      const label = nth === 1 ? short : `${short} (${nth})`;
      return { ...change, scope, code, label, key: shortHash(`${scope} ${code} ${label}`) };
    });
  });
}

function listScopes(node: Node): (readonly [name: string, node: Node])[] {
  if (node.type === "ExportNamedDeclaration" && node.declaration)
    return listScopes(node.declaration);
  if (node.type === "VariableDeclaration")
    return node.declarations.map((each) => [nameOf(each), each]);
  if (node.type !== "ClassDeclaration") return [[nameOf(node), node]];
  return node.body.body.map((member) => {
    const isPrivate = "key" in member && member.key.type === "PrivateName";
    return [`${nameOf(node)}.${isPrivate ? "#" : ""}${nameOf(member)}`, member];
  });
}

function shorten(code: string): string {
  const line = code.replace(/\s+/g, " ");
  return line.length > SHOWN_CHARACTERS ? `${line.slice(0, SHOWN_CHARACTERS)}…` : line;
}

export function shortHash(text: string): string {
  return hash("sha256", text).slice(0, 10);
}
