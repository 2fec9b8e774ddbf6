// Checks the records and the agents' logs, and prints the table of pauses and the verdict.

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { formatColumns, writePages } from "../../../bench/pages.ts";
import { inBlock } from "../../../bench/row.ts";
import { repositoryRoot } from "../mutants/mutant.ts";
import { checkRun, type History, lastOfEachKey } from "./check/checker.ts";
import { blindSpots } from "./check/control.ts";
import { isAcknowledged, isVisible } from "./check/ledger.ts";
import { listLongestPauses } from "./check/pauses.ts";
import { nameOf, placesOf } from "./check/topics.ts";
import { recordsIn, type View } from "./check/view.ts";
import { FOLLOWER_READS } from "./clients/readers.ts";
import type { Course } from "./exercise.ts";
import { filesCutOn } from "./faults/files.ts";
import { IDLE_CUTS } from "./faults/network.ts";
import { ROWS } from "./faults/table.ts";
import { say } from "./findings.ts";
import { EXIT } from "./options.ts";
import { RESTORED } from "./rig/addresses.ts";
import type { World } from "./world.ts";

/** No fault of a run is a reason for these events. */
const FORBIDDEN: readonly string[] = [
  "kafka-request-failed",
  "peer-message-dropped",
  "log-differs",
  "log-diverged",
  "log-refused",
  "disk-poisoned",
  "founded-twice",
  "majority-lost",
];

/** The store also has small files, such as claims. */
const OBJECT_BYTES_MIN = 100_000;

interface Event {
  readonly msg: string;
  readonly time: string;
  readonly node?: string;
  readonly from?: string;
  readonly why?: string;
}

/** Returns the exit code. `failure` says why the driver could not finish the run. */
export function report(world: World, course: Course, failure: string | null): number {
  const { setup, findings, ledger, views } = world;
  const events = eventsOf(world);
  for (const event of events.filter((each) => isForbidden(world, each))) {
    findings.wrong("forbidden-event", JSON.stringify(event).slice(0, 500));
  }
  // The records of an interrupted run are in doubt: a client may hold back an acknowledgement.
  const history = failure === null ? checkRun(ledger, views, findings.wrong) : null;
  const doubts = history === null ? [failure] : doubtsOf(world, history);

  say(`events: ${listOf(tally(events.map(({ msg }) => msg)))}`);
  say(`counts: ${listOf(findings.counts)}`);
  say(`a member used up to ${world.usage}`);
  const pauses = inBlock("pauses", listLongestPauses(ROWS, course.faults));
  console.log(`\nThe longest pauses, in seconds:\n\n${formatColumns(pauses)}\n`);
  const facts = factsOf(world, course, events);
  if (findings.isWrong) {
    console.log(`WRONG (${listOf(findings.violations)}): ${facts}; see ${setup.folder}`);
    return EXIT.wrong;
  }
  if (doubts.length > 0) {
    console.log(`UNPROVEN (${doubts.join("; ")}): ${facts}; see ${setup.folder}`);
    return EXIT.unproven;
  }
  if (setup.write) {
    const rows = pauses.map((cell) => ({ ...cell, run: setup.run }));
    say(`wrote ${writePages(repositoryRoot(), rows).written.join(", ")}`);
  }
  console.log(`OK: ${facts}`);
  return EXIT.ok;
}

function eventsOf({ agents }: World): Event[] {
  const logs = [...agents.members, RESTORED].map((node) => agents.logOf(node)).filter(existsSync);
  const lines = logs.flatMap((log) => readFileSync(log, "utf8").split("\n"));
  return lines.flatMap((line) => {
    try {
      return [JSON.parse(line)];
    } catch {
      // A stack trace, or a line that a kill has cut off.
      return [];
    }
  });
}

function isForbidden({ findings }: World, { msg, from, why }: Event): boolean {
  const [sender = ""] = String(from).split("/");
  const isExplained = why?.includes("has lost entries") && findings.countOf(filesCutOn(sender)) > 0;
  return FORBIDDEN.includes(msg) && !isExplained;
}

/** The reasons why a run without a violation proves less than it should. */
function doubtsOf(world: World, history: History): string[] {
  const { findings, views, setup } = world;
  const view = views.findLast(({ isFinal }) => isFinal);
  if (view === undefined || findings.isWrong) return ["the run did not reach its end"];
  countCompaction(world, view, history);
  findings.count("objects", objectsIn(world.agents.store));
  const lacks = (name: string) => findings.countOf(name) === 0;
  const doubts = [
    lacks("records compacted") && "nothing was compacted",
    lacks("objects") && "nothing was offloaded",
    lacks(FOLLOWER_READS) && setup.nodes > 1 && "no follower was read",
    !lacks(IDLE_CUTS) && "a fault of the network dropped no packet",
    ...blindSpots(view, history).map((violation) => `the control "${violation}" passed`),
  ];
  return doubts.filter((doubt) => doubt !== false);
}

function countCompaction({ findings }: World, view: View, history: History): void {
  const kept = new Set(recordsIn(view, "keyed"));
  const written = placesOf("keyed").flatMap((place) => history.get(nameOf(place)) ?? []);
  const visible = written.filter(isVisible);
  const dropped = [...lastOfEachKey(visible).values()].filter((record) => !kept.has(record));
  findings.count("records compacted", visible.length - kept.size);
  findings.count("tombstones dropped", dropped.length);
}

function objectsIn(store: string): number {
  if (!existsSync(store)) return 0;
  const names = readdirSync(store, { recursive: true, encoding: "utf8" });
  return names.filter((name) => statSync(path.join(store, name)).size > OBJECT_BYTES_MIN).length;
}

function factsOf(world: World, { calm }: Course, events: readonly Event[]): string {
  const { setup, findings, ledger, views, beganMs } = world;
  const outcomes = tally(ledger.transactions.map(({ outcome }) => outcome));
  const elections = events.filter(({ msg, node }) => msg === "became-leader" && node !== RESTORED);
  const unprovoked = elections
    .map(({ time }) => Date.parse(time))
    .filter((atMs) => calm.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs));
  return [
    `seed ${setup.seed}`,
    `${((Date.now() - beganMs) / 60_000).toFixed(1)} min`,
    `${findings.countOf("faults")} faults`,
    `${ledger.records.filter(isAcknowledged).length} records`,
    `${outcomes.get("committed") ?? 0} commits`,
    `${outcomes.get("aborted") ?? 0} aborts`,
    `${views.length} readings`,
    `${unprovoked.length} elections without a fault`,
  ].join(", ");
}

function tally(names: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}

function listOf(counts: ReadonlyMap<string, number>): string {
  return [...counts].map(([name, count]) => `${count} ${name}`).join(", ");
}
