// Formats a fuzzing run: its progress line, its summary, and a report in JUnit's XML for test
// tools.

import { plural } from "../../src/core/base/encoding/counts.ts";
import { describeEmptyRuns, describeMissedMarks } from "../checks/non-vacuity.ts";
import { describeMarkTable } from "../observe/report.ts";
import { DEFAULT_PROFILE, type FaultProfile } from "../plan/profiles.ts";
import { EXIT_CODES } from "../run.ts";
import type { FailureGroup, FuzzResults } from "./fuzz-results.ts";

/** Ctrl-C before the end (128 + SIGINT). */
export const EXIT_INTERRUPTED = 130;
const YEAR_MS = 365.25 * 24 * 3600 * 1000;
/** The number of seeds that are named for each group of failures. */
const SEEDS_NAMED_MAX = 5;
const FACTS_NAMED_MAX = 4;
const COLUMNS = 80;

/**
 * For example `214 seeds, 2.6 seeds/s, 121000 events/s, 0.00026 simulated years, 22 of 23
 * situations, 1 failure`.
 */
export function describePace(tally: FuzzResults, wallMs: number): string {
  const seconds = Math.max(wallMs, 1) / 1000;
  const distinct = tally.groups.size;
  const facts = [
    plural(tally.rows.length, "seed"),
    `${(tally.rows.length / seconds).toFixed(1)} seeds/s`,
    `${Math.round(tally.events / seconds)} events/s`,
    `${(tally.simulatedMs / YEAR_MS).toFixed(6)} simulated years`,
    `${tally.marksReached} of ${tally.marks.size} situations`,
    tally.failures === 0
      ? "no failure"
      : `${plural(tally.failures, "failure")} of ${plural(distinct, "kind")}`,
  ];
  return facts.join(", ");
}

/**
 * For example `1:23/10:00 214 seeds, 1 failed, 2.6/s, 121 k events/s, 0.000260 years, 22/23
 * situations`.
 */
export function describeProgress(tally: FuzzResults, wallMs: number, budgetMs: number): string {
  const seconds = Math.max(wallMs, 1) / 1000;
  const facts = [
    plural(tally.rows.length, "seed"),
    `${tally.failures} failed`,
    `${(tally.rows.length / seconds).toFixed(1)}/s`,
    `${Math.round(tally.events / seconds / 1000)} k events/s`,
    `${(tally.simulatedMs / YEAR_MS).toFixed(6)} years`,
    `${tally.marksReached}/${tally.marks.size} situations`,
  ];
  return `${clock(wallMs)}/${clock(budgetMs)}  ${facts.join(", ")}`;
}

function clock(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
}

export function describeFuzz(tally: FuzzResults, wallMs: number, profile: FaultProfile): string[] {
  const lines = [`${describePace(tally, wallMs)}, in ${clock(wallMs)}`];
  lines.push("runs that reached:", ...describeMarkTable([...tally.marks]));
  for (const group of tally.groups.values()) lines.push(...describeGroup(group, profile));
  return lines;
}

/** The exit code and the last line. `canaryWhy` is the reason if the run proves nothing. */
export function judgeFuzz(
  tally: FuzzResults,
  profile: FaultProfile,
  canaryWhy: string | null,
  isInterrupted: boolean,
): { readonly code: number; readonly text: string } {
  const seeds = plural(tally.rows.length, "seed");
  if (tally.failures > 0) {
    const kinds = [...tally.groups.values()].map(({ property }) => property).join(", ");
    const text = `FAIL ${seeds}: ${tally.failures} failed, by ${kinds}`;
    return { code: EXIT_CODES.safety, text };
  }
  if (isInterrupted) return { code: EXIT_INTERRUPTED, text: `INTERRUPTED ${seeds}, none failed` };
  if (canaryWhy !== null) return { code: EXIT_CODES.unknown, text: `FAIL ${seeds}: ${canaryWhy}` };
  const code = EXIT_CODES.unknown;
  if (tally.rows.length === 0) return { code, text: "UNKNOWN: no seed was completed in this time" };
  const missed =
    describeEmptyRuns(tally.mute, tally.rows.length) ??
    describeMissedMarks(profile, tally.rows.length, [...tally.marks]);
  if (missed !== null) return { code, text: `UNKNOWN ${seeds}: ${missed}` };
  return { code: 0, text: `PASS ${seeds}, no failing seed` };
}

function describeGroup(group: FailureGroup, profile: FaultProfile): string[] {
  const { verdict, property, facts, seeds } = group;
  const named = seeds.slice(0, SEEDS_NAMED_MAX).join(", ");
  const more = seeds.length > SEEDS_NAMED_MAX ? ", ..." : "";
  const flag = profile === DEFAULT_PROFILE ? "" : ` --profile ${profile}`;
  return [
    `${seeds.length} x ${verdict}: ${property}, seeds ${named}${more}`,
    ...facts.slice(0, FACTS_NAMED_MAX).map((fact, at) => `  ${at + 1}. ${fact}`),
    `  replay: npm run sim -- --seed ${seeds[0]}${flag}`,
    `  shrink: npm run sim -- shrink --seed ${seeds[0]}${flag}`,
  ];
}

/** One test case for each seed, and one for the canary. */
export function encodeJunit(
  tally: FuzzResults,
  canary: { readonly name: string; readonly why: string | null; readonly wallMs: number },
  profile: FaultProfile,
  wallMs: number,
): string {
  const cases = tally.rows.map(({ seed, wallMs: seedMs, failure }) => {
    const isError = failure?.verdict === "crash";
    const body = failure === null ? "" : element(isError ? "error" : "failure", failure);
    return testcase(`sim.${profile}`, `seed ${seed}`, seedMs, body);
  });
  const missed = { property: "canary-fails", verdict: "unknown", facts: [canary.why ?? ""] };
  const body = canary.why === null ? "" : element("failure", missed);
  cases.unshift(testcase("sim.canary", canary.name, canary.wallMs, body));
  const errors = tally.rows.filter(({ failure }) => failure?.verdict === "crash").length;
  const failures = tally.failures - errors + (canary.why === null ? 0 : 1);
  const counts = `tests="${cases.length}" failures="${failures}" errors="${errors}"`;
  const time = `time="${(wallMs / 1000).toFixed(3)}"`;
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<testsuites name="cairn fuzz" ${counts} ${time}>`,
    `<testsuite name="sim.${profile}" ${counts} ${time}>`,
    ...cases,
    "</testsuite>",
    "</testsuites>",
    "",
  ].join("\n");
}

function testcase(classname: string, name: string, wallMs: number, body: string): string {
  const head = `<testcase classname="${escapeXml(classname)}" name="${escapeXml(name)}"`;
  const time = `time="${(wallMs / 1000).toFixed(3)}"`;
  return body === "" ? `${head} ${time}/>` : `${head} ${time}>${body}</testcase>`;
}

function element(
  name: "failure" | "error",
  { verdict, property, facts }: Pick<FailureGroup, "verdict" | "property" | "facts">,
): string {
  const what = `type="${escapeXml(verdict)}" message="${escapeXml(property)}"`;
  return `<${name} ${what}>${escapeXml(facts.join("\n"))}</${name}>`;
}

const ENTITIES: Readonly<Record<string, string>> = {
  "&": "&amp;",
  "<": "&lt;",
  ">": "&gt;",
  '"': "&quot;",
};

/** Also removes control characters, which XML does not allow. */
function escapeXml(text: string): string {
  const printable = [...text].filter((char) => char >= " " || char === "\n" || char === "\t");
  return printable.join("").replace(/[&<>"]/g, (char) => ENTITIES[char] ?? char);
}

/** The progress line has to fit the terminal. */
export function fitLine(line: string, columns = COLUMNS): string {
  return line.length < columns ? line : `${line.slice(0, columns - 2)}…`;
}
