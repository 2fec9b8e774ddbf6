// Reads the configuration file of an agent: YAML whose texts stay as they were typed. For YAML,
// 0042 and 1.10 are numbers; for a name or a tag they are text. `null` and `~` are no value, like a blank.

import { createRequire } from "node:module";
import type { Document } from "yaml";

/** PERF: the package has seventy modules, and many agents have no file. */
function yaml(): typeof import("yaml") {
  return createRequire(import.meta.url)("yaml");
}

export interface FileSetting {
  readonly key: string;
  /** As typed: texts, and lists and maps of them. */
  readonly typed: unknown;
  /** As YAML understands it, for 1e9 or 0x10. */
  readonly value: unknown;
  readonly line: number;
}

export interface ConfigFile {
  readonly settings: readonly FileSetting[];
  readonly problems: readonly { readonly what: string; readonly line: number }[];
}

/** The deepest nesting allowed. No setting comes near it, and the parser needs kilobytes for each level. */
const DEPTH_MAX = 32;

export function parseConfigFile(content: string): ConfigFile {
  const { isMap, isScalar, LineCounter, parseDocument } = yaml();
  const lines = new LineCounter();
  const text = withPlainSpaces(content.replace(/\r\n?/g, "\n"));
  const deepLine = findTooDeepLine(text);
  if (deepLine !== null) {
    const what = `lists and maps are nested more than ${DEPTH_MAX} deep`;
    return { settings: [], problems: [{ what, line: deepLine }] };
  }
  const document = parseDocument(text, { lineCounter: lines, prettyErrors: false });
  const lineAt = (offset: number | undefined) => lines.linePos(offset ?? 0).line;
  const problems = document.errors.map(({ message, pos }) => {
    return { what: `not YAML: ${message.replace(/\s+/g, " ")}`, line: lineAt(pos[0]) };
  });
  const tab = text.search(/^ *\t\s*\S/m);
  if (problems.length > 0 && tab >= 0) {
    const what = "not YAML: the line is indented with a tab: use spaces";
    return { settings: [], problems: [{ what, line: lineAt(tab) }] };
  }
  const { contents } = document;
  if (problems.length > 0 || contents === null) return { settings: [], problems };
  if (!isMap(contents)) {
    const what = "expected a map of settings, as `name: value`";
    return { settings: [], problems: [{ what, line: 1 }] };
  }
  const settings = contents.items.flatMap((pair): FileSetting[] => {
    const key = textOf(pair.key);
    const line = lineAt(isScalar(pair.key) ? pair.key.range?.[0] : 0);
    try {
      const value = nodeToValue(pair.value, document);
      return [{ key, typed: typedOf(pair.value, document), value, line }];
    } catch {
      const what = `${key} has an alias (*name) that has no anchor, contains itself or is repeated too often: quote a text that begins with *`;
      problems.push({ what, line });
      return [];
    }
  });
  return { settings, problems };
}

function findTooDeepLine(text: string): number | null {
  const { Lexer, Parser } = yaml();
  let line = 1;
  const parser = new Parser(() => line++);
  for (const lexeme of new Lexer().lex(text)) {
    parser.next(lexeme).toArray();
    if (parser.stack.length > DEPTH_MAX) return line;
  }
  return null;
}

/** Text that was copied from a web page often has spaces that do not break, which YAML refuses. */
function withPlainSpaces(text: string): string {
  return text.replace(/^[ -]*\u00a0[ \u00a0-]*|:[ \u00a0]*\u00a0/gm, (blank) =>
    blank.replaceAll("\u00a0", " "),
  );
}

function nodeToValue(node: unknown, document: Document): unknown {
  const { isAlias, isMap, isScalar, isSeq } = yaml();
  const hasValue = isScalar(node) || isMap(node) || isSeq(node) || isAlias(node);
  return hasValue ? node.toJS(document) : null;
}

function typedOf(node: unknown, document: Document): unknown {
  const { isAlias, isMap, isSeq } = yaml();
  if (isAlias(node)) return typedOf(node.resolve(document), document);
  if (isSeq(node)) return node.items.map((item) => typedOf(item, document));
  if (!isMap(node)) return textOf(node);
  return Object.fromEntries(
    node.items.map(({ key, value }) => [textOf(key), typedOf(value, document)]),
  );
}

function textOf(node: unknown): string {
  if (!yaml().isScalar(node)) return node === null ? "" : String(node);
  return node.value === null ? "" : (node.source ?? String(node.value));
}
