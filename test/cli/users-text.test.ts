// Users' text stays text in all output for people, and in printed commands.

import { execFileSync } from "node:child_process";
import { PassThrough } from "node:stream";
import { afterEach, expect, test, vi } from "vitest";
import { drawGroup, drawGroups } from "../../src/cli/groups.ts";
import { emitProcessWarning } from "../../src/client/process-warning.ts";
import { quoted } from "../../src/core/base/encoding/shell-word.ts";
import { visible, visibleLines } from "../../src/core/base/encoding/visible-text.ts";
import { Output, paint, printNote, renderLine } from "../../src/terminal/terminal.ts";

const HOSTILE = "a\u001b[2J\u009b1m\u007f\r\n\t\u202e\u2066\u2028b";
const SHOWN = String.raw`a\u001b[2J\u009b1m\u007f\r\n\t\u202e\u2066\u2028b`;

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

test("control characters become escapes, and the text of every script stays", () => {
  expect(visible(HOSTILE)).toBe(SHOWN);
  expect(visible(SHOWN)).toBe(SHOWN);
  const plain = "Zoë\u00a0! 注文 שלום 👩‍👩‍👧";
  expect(visible(plain)).toBe(plain);
  expect(visibleLines("a\tb\r\nc\nd\re\u001b")).toBe("a\tb\r\nc\nd\\re\\u001b");
});

test("results, notes and the client's warnings have one line each", async () => {
  const stream = new PassThrough();
  await new Output(stream).line(HOSTILE);
  expect(String(stream.read())).toBe(`${SHOWN}\n`);
  const gathering = new Output(stream);
  await gathering.gatherLine(HOSTILE);
  await gathering.flush();
  expect(String(stream.read())).toBe(`${SHOWN}\n`);
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  printNote([HOSTILE, "next"]);
  expect(write.mock.calls.join("")).toBe(`${SHOWN}\nnext\n`);
  const emit = vi.spyOn(process, "emitWarning").mockReturnValue();
  emitProcessWarning("CAIRN_TEST", HOSTILE);
  expect(emit).toHaveBeenCalledWith(`cairnlog: ${SHOWN}`, { code: "CAIRN_TEST" });
});

test("a line of JSON keeps its meaning", () => {
  const facts = { [HOSTILE]: [`\\${HOSTILE}\\`] };
  const line = renderLine(JSON.stringify(facts));
  expect(line).toMatch(/^[ -~]+$/);
  expect(JSON.parse(line)).toEqual(facts);
});

test("a name cannot choose a colour, but the command can", () => {
  vi.stubEnv("NO_COLOR", undefined);
  vi.stubEnv("TERM", "xterm");
  vi.stubEnv("FORCE_COLOR", "1");
  const line = `${paint("red", "x\u001b[8m", { isTTY: true })} \u001b[8m`;
  expect(renderLine(line)).toBe("\u001b[31mx\\u001b[8m\u001b[39m \\u001b[8m");
});

const WORDS = ["a; echo b #", "$(echo a)", "`echo a`", "it's", "~", "*", "=a", "[::1]:80", HOSTILE];

test.each([...WORDS, "\n'; echo a #\\", "\u001b7"])("a shell reads %j back as one word", (word) => {
  const printed = renderLine(`printf '<%s>' ${quoted(word)}`);
  expect(execFileSync("bash", ["-c", printed], { encoding: "utf8" })).toBe(`<${word}>`);
  // A shell without $'...' gets another word, but runs nothing.
  expect(execFileSync("sh", ["-c", printed], { encoding: "utf8" })).toMatch(/^<[^<>]*>$/);
});

const position = {
  topic: "t",
  partition: 0,
  offset: 1,
  startOffset: 5,
  endOffset: 9,
  member: null,
};
const groupNamed = (name: string) => ({ name, members: [], positions: [position] });

test("the command that resets a group has its name as one argument, and the same cluster", () => {
  const commandFor = (name: string) => drawGroup(groupNamed(name), { addr: "n1:8400" }).at(-1);
  const place = "--addr n1:8400 --topic t --partition 0 --to begin";
  expect(commandFor("a; echo b #")).toContain(`groups reset 'a; echo b #' ${place}\``);
  expect(commandFor("--yes")).toContain(`groups reset ${place} -- --yes\``);
});

test("escapes do not shift the columns of a table", async () => {
  const [, first = "", second = ""] = await drawGroups([groupNamed(HOSTILE), groupNamed("b")]);
  expect(renderLine(first)).toHaveLength(second.length);
});
