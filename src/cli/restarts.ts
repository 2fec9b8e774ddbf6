// `cairn admin can-stop` and `cairn admin wait`: the two checks around the restart of a member.

import { setTimeout as sleep } from "node:timers/promises";
import { CairnError, type ServerStatus } from "../client/client.ts";
import { grouped } from "../core/base/encoding/counts.ts";
import { parseTime } from "../core/base/encoding/units.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { ProgressBar, printResult } from "../terminal/terminal.ts";
import { describeCairnError, findTarget, type Target } from "./connect.ts";
import { isRefusal, statusesIn } from "./findings.ts";
import type { OutputFlags } from "./hints.ts";
import { askAll } from "./status.ts";

const ASK_EVERY_MS = 250;
/** Followers are always a little behind, so `can-stop` gives them this long to reach the leader's commit. */
const SETTLE_MS = 3000;
/** A member with one of these acknowledges nothing, or may not vote. */
const DISABLING = ["disk-hung", "disk-full", "log-incomplete"];

/** The members at one moment, as the leader lists them. */
interface View {
  readonly leader: ServerStatus;
  /** Of the leader's cluster. */
  readonly statuses: readonly ServerStatus[];
}

export async function runWait(
  name: string | undefined,
  flags: OutputFlags & { readonly timeout?: string },
): Promise<void> {
  const { timeout = "10m" } = flags;
  if (!/^\d+(s|m|h|d)$/.test(timeout))
    throw new CommandError(
      `--timeout: expected a time such as 90s or 10m, got "${timeout}"`,
      EXIT.usage,
    );
  const obstacles = await awaitNoObstacle(findTarget(flags), parseTime(timeout), (view, index) => {
    const names = name === undefined ? view.leader.members.map((each) => each.name) : [name];
    return names.flatMap((each) => obstacleOf(view, each, index) ?? []);
  });
  if (obstacles.length > 0)
    throw new CommandError([`not caught up after ${timeout}:`, ...obstacles]);
  const done = name === undefined ? "all members have caught up" : `${name} has caught up`;
  await printResult(flags, { isCaughtUp: true }, done);
}

export async function runCanStop(name: string, flags: OutputFlags): Promise<void> {
  const reasons = await awaitNoObstacle(findTarget(flags), SETTLE_MS, (view, index) =>
    risksOfStopping(view, name, index),
  );
  const isSafe = reasons.length === 0;
  const lines = isSafe
    ? [`${name} can be stopped: the others have caught up, and are a majority`]
    : [`stopping ${name} is not safe now:`, ...reasons.map((reason) => `  ${reason}`)];
  await printResult(flags, { isSafe, reasons }, lines);
  if (!isSafe) process.exitCode = EXIT.failed;
}

function risksOfStopping(view: View, name: string, index: number): string[] {
  const { members, findings } = view.leader;
  memberOf(view, name);
  const own = view.statuses.find((status) => status.name === name)?.findings ?? findings;
  const risks = own
    .filter(({ code, members }) => code === "start-would-fail" && members.includes(name))
    .map(({ what, remedy }) => `${what}; ${remedy}`);
  if (members.some(({ standing }) => standing === "outgoing"))
    return [...risks, "a change of the members is in progress"];
  const voters = members.filter(({ standing }) => standing === "voter").map((each) => each.name);
  const others = voters.filter((voter) => voter !== name);
  const obstacles = others.flatMap((voter) => obstacleOf(view, voter, index) ?? []);
  if (others.length - obstacles.length > voters.length / 2) return risks;
  const harm = others.length === 0 ? "it is the only voter" : "the others would not be a majority";
  return [...risks, `${harm}, so clients would wait until it is back`, ...obstacles];
}

function memberOf({ leader }: View, name: string): ServerStatus["members"][number] {
  const member = leader.members.find((each) => each.name === name);
  if (member !== undefined) return member;
  const names = leader.members.map((each) => each.name).join(", ");
  throw new CommandError(`${name} is not a member; the members are ${names}`, EXIT.usage);
}

/** Why a member cannot stand in for another one; null if it has stored and committed the log up to `index`. */
function obstacleOf(view: View, name: string, index: number): string | null {
  const { answersAs, standing } = memberOf(view, name);
  const status = view.statuses.find((each) => each.name === name);
  if (status === undefined) return `${name} does not answer`;
  if (status.state !== "serving") return `${name} is ${status.state}`;
  if (typeof answersAs === "string") return `${name} has lost its disk, and is not replaced yet`;
  if (standing === "outgoing") return `${name} is being replaced or removed`;
  const condition = status.conditions.find((code) => DISABLING.includes(code));
  if (condition !== undefined) return `${name} reports ${condition}`;
  if (status.term !== view.leader.term || status.leader === "") return `${name} follows no leader`;
  const behind = index - Math.min(status.commitIndex, status.durableIndex);
  return behind > 0 ? `${name} is ${grouped(behind)} entries behind` : null;
}

/** Asks until `examine` finds nothing, or the time is over. Its `index` was committed at the last round. */
async function awaitNoObstacle(
  target: Target,
  timeoutMs: number,
  examine: (view: View, index: number) => string[],
): Promise<string[]> {
  const endMs = performance.now() + timeoutMs;
  const progress = new ProgressBar("waiting", null);
  let index: number | null = null;
  try {
    for (;;) {
      const view = await viewOf(target);
      const isFirst = index === null && typeof view !== "string";
      const obstacles =
        typeof view === "string" ? [view] : examine(view, index ?? view.leader.commitIndex);
      if (obstacles.length === 0 || (!isFirst && performance.now() >= endMs)) return obstacles;
      if (typeof view !== "string") index = view.leader.commitIndex;
      progress.update(0, obstacles.join("; "));
      await sleep(ASK_EVERY_MS);
    }
  } finally {
    progress.stop();
  }
}

/** A text says why there is none. */
async function viewOf(target: Target): Promise<View | string> {
  const answers = await askAll(target, undefined, (error) => error).catch((error: unknown) => {
    if (!(error instanceof CairnError)) throw error;
    if (isRefusal(error.code)) throw describeCairnError(error, target);
    return describeCairnError(error, target).message;
  });
  if (typeof answers === "string") return answers;
  const all = statusesIn(answers);
  const [leader] = all.filter(({ role }) => role === "leader").sort((a, b) => b.term - a.term);
  if (leader === undefined) return "the cluster has no leader";
  return { leader, statuses: all.filter(({ founding }) => founding === leader.founding) };
}
