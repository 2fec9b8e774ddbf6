#!/usr/bin/env node
// Checks test/suites/model/forgetting.pml with Spin: `npm run model -- [--all] [--trail] [TEXT]`.
//
// A case either has all rules and must be safe, or switches rules off and must have a
// counterexample. Without `--all` or a text that selects cases, the large ones are left out.
// `--trail` prints the steps of each counterexample. It needs Spin and a C compiler.
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { parseArgs } from "node:util";
import { CASES } from "../test/suites/model/cases.mjs";

const MODEL = path.join(import.meta.dirname, "../test/suites/model/forgetting.pml");
const RULES = [...new Set(readFileSync(MODEL, "utf8").match(/(?<=\bNO_)[A-Z_]+/g))];

/** Spin from the PATH, or else Debian's package, unpacked into the cache of tools. */
function findSpin() {
  if (spawnSync("spin", ["-V"]).status === 0) return "spin";
  return run(".", path.join(import.meta.dirname, "ci-tools"), "path", "spin", "spin").trim();
}

function run(cwd, program, ...args) {
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: "utf8" });
  if (status !== 0) throw new Error(`${program} failed: ${error?.message ?? stdout + stderr}`);
  return stdout;
}

function definesOf({ voters, next = voters, off = [], ...bounds }) {
  const mask = (names = "") => [...names].reduce((set, n) => set | (1 << "abcde".indexOf(n)), 0);
  const values = {
    N: new Set(voters + next).size,
    OLD: mask(voters),
    NEW: mask(next),
    STALE: mask(bounds.stale),
    MOVED: mask(bounds.moved),
    CUT: mask(bounds.cut),
    UNSYNCED: mask(bounds.unsynced),
    CANDIDATES: mask(bounds.candidates ?? voters + next),
    IN_TURN: Number(bounds.isInTurn === true),
    FAULTS: bounds.faults ?? 1,
    ELECTIONS: bounds.elections ?? 1,
    PROPOSALS: bounds.proposals ?? 1,
    ...Object.fromEntries(RULES.map((rule) => [`NO_${rule}`, Number(off.includes(rule))])),
  };
  return Object.entries(values).map(([name, value]) => `-D${name}=${value}`);
}

function check(spin, folder, each) {
  const defines = definesOf(each);
  run(folder, spin, ...defines, "-a", "model.pml");
  const flags = [each.isLarge ? "-O1" : "-O0", "-w", "-DSAFETY", "-DNOREDUCE", "-DMEMLIM=8000"];
  run(folder, "cc", ...flags, "-o", "pan", "pan.c");
  const report = run(folder, "./pan", "-E", "-n", each.isLarge ? "-w25" : "-w20");
  const states = Number(/(\S+) states, stored/.exec(report)?.[1]);
  // The model also asserts that its numbers fit, and Spin that indexes do.
  const isUnsafe = /assertion violated .*(committed|led\[)/.test(report);
  if (!isUnsafe && /Search not completed|depth too small|errors: [^0]/.test(report))
    throw new Error(`the search is incomplete:\n${report}`);
  const trail = () => run(folder, spin, ...defines, "-t", "-g", "model.pml");
  return { states, isUnsafe, trail };
}

const options = { all: { type: "boolean" }, trail: { type: "boolean" } };
const { values, positionals } = parseArgs({ options, allowPositionals: true });
const [text] = positionals;
const cases = CASES.filter(({ name, isLarge }) =>
  text === undefined ? values.all || !isLarge : name.includes(text),
);
if (cases.length === 0) throw new Error(`no case has "${text}" in its name`);
const spin = findSpin();
const folder = mkdtempSync(path.join(tmpdir(), "cairn-model-"));
let failed = 0;
try {
  copyFileSync(MODEL, path.join(folder, "model.pml"));
  for (const each of cases) {
    process.stdout.write(each.name.padEnd(72));
    const { states, isUnsafe, trail } = check(spin, folder, each);
    const isRight = isUnsafe === (each.off !== undefined || each.isLimit === true);
    const count = `${states.toLocaleString("en").padStart(11)} states`;
    console.log(`${count}  ${isUnsafe ? "counterexample" : "safe"}${isRight ? "" : "  WRONG"}`);
    if (isUnsafe && values.trail) console.log(trail());
    if (!isRight) failed++;
  }
} finally {
  rmSync(folder, { recursive: true });
}
console.log(`model: ${cases.length - failed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
