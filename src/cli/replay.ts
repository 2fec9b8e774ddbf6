// `cairn topics replay`, `retry` and `discard`: what an operator does with dead letters.

import { stopperOf } from "../client/abort-signals.ts";
import { type CairnClient, CairnError, type ReplayResult } from "../client/client.ts";
import { originOf } from "../client/dead-letters/letter-headers.ts";
import { plural } from "../core/base/encoding/counts.ts";
import { type ConfirmFlags, confirm, warnAndAsk } from "../terminal/confirm.ts";
import { predictReplay } from "../terminal/effects/replays.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { printResult } from "../terminal/terminal.ts";
import { withLeader } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";

export interface ReplayFlags extends OutputFlags, ConfirmFlags {
  readonly allGroups?: boolean;
  readonly group?: string;
  readonly to?: string;
  readonly allowTopic?: readonly string[];
  readonly skipRefused?: boolean;
  readonly limit?: string;
  readonly dryRun?: boolean;
}

export async function runReplay(name: string, flags: ReplayFlags): Promise<void> {
  const { to, allowTopic: allowTopics = [], skipRefused = false, dryRun = false } = flags;
  const limit = flags.limit === undefined ? undefined : numberOf("--limit", flags.limit, 1);
  // Ctrl-C aborts the open transaction, which would hold back the readers of its topic.
  const stop = stopperOf(undefined, ["SIGINT", "SIGTERM"]);
  const options = {
    allGroups: flags.allGroups === true,
    allowTopics,
    skipRefused,
    limit,
    dryRun,
    signal: stop.signal,
    ...(to === undefined ? {} : { to }),
    ...(flags.group !== undefined && { group: flags.group }),
  };
  const result = await withLeader(flags, async (client) => {
    // Fixes the end offsets first. Letters that arrive during the question may name topics that it did
    // not list.
    const { partitions } = await client.describeTopic(name, { signal: stop.signal });
    const before = partitions.map(({ endOffset }) => endOffset);
    await warnOfReaders(client, flags, async () => {
      const trial = { ...options, before, dryRun: true, skipRefused: true };
      return Object.keys((await client.replayDeadLetters(name, trial)).replayed);
    });
    return client.replayDeadLetters(name, { ...options, before }).catch((error) => {
      if (stop.signal.aborted)
        throw new CommandError(
          "the replay was interrupted: run it again to continue",
          EXIT.interrupted,
        );
      if (!(error instanceof CairnError) || error.facts["offset"] === undefined) throw error;
      // The library's message already has the remedy.
      if (error.code === "change-refused" && !("target" in error.facts)) throw error;
      const how =
        "target" in error.facts
          ? "--dry-run lists all topics that the letters name, and cairn topics discard gives up a forged letter"
          : "--to NAME chooses the target, and --skip-refused passes over such letters";
      throw new CommandError([`${error.message} [${error.code}]`, how]);
    });
  }).finally(() => stop.abort());
  await printResult(flags, result, draw(name, result, flags));
}

/** Names the groups that would read the letters, if the replay goes beyond the group that failed. */
async function warnOfReaders(
  client: CairnClient,
  { allGroups, to, dryRun, yes }: ReplayFlags,
  targets: () => Promise<readonly string[]>,
): Promise<void> {
  if (!allGroups && to === undefined) return;
  const effects = await predictReplay(client, targets);
  const remedy = "to reach only the group that failed, leave out --all-groups and --to";
  await warnAndAsk(
    effects.map((effect) => `${effect}; ${remedy}`),
    { yes: yes === true || dryRun === true },
  );
}

export async function runLetter(
  verb: "retry" | "discard",
  name: string,
  offset: string,
  flags: ReplayFlags & { readonly partition?: string },
): Promise<void> {
  const partition =
    flags.partition === undefined ? undefined : numberOf("--partition", flags.partition);
  const place = { offset: numberOf("OFFSET", offset), partition };
  const letter = `the dead letter ${offset} of ${name}/${partition ?? 0}`;
  if (verb === "discard") await confirm(`Discard ${letter}?`, `this discards ${letter}`, flags);
  const isChanged = await withLeader(flags, async (client) => {
    if (verb === "discard") return client.discardDeadLetter(name, place);
    await warnOfReaders(client, flags, async () => {
      const read = { partition: partition ?? 0, from: place.offset, limit: 1 };
      for await (const record of client.topic(name).read(read))
        return [flags.to ?? originOf(record)?.topic ?? ""];
      return [];
    });
    return client.retryDeadLetter(name, {
      ...place,
      allGroups: flags.allGroups === true,
      allowTopics: flags.allowTopic ?? [],
      ...(flags.to !== undefined && { to: flags.to }),
      ...(flags.group !== undefined && { group: flags.group }),
    });
  });
  const done = verb === "retry" ? "replayed" : "discarded";
  const outcome = isChanged ? done : "replayed or discarded before; nothing was changed";
  await printResult(flags, { [done]: isChanged }, `${letter} was ${outcome}`);
}

function numberOf(name: string, text: string, least = 0): number {
  if (/^\d{1,15}$/.test(text) && Number(text) >= least) return Number(text);
  throw new CommandError(
    `${name}: expected a whole number from ${least} on, got "${text}"`,
    EXIT.usage,
  );
}

function draw(
  name: string,
  result: ReplayResult,
  { dryRun, limit }: ReplayFlags,
): readonly string[] {
  const [replayed, skipped, left] = dryRun
    ? ["would replay", "would skip", "would leave"]
    : ["replayed", "skipped", "left"];
  const letters = (count: number) => plural(count, "dead letter");
  const lines = Object.entries(result.replayed).map(
    ([topic, count]) => `${replayed} ${letters(count)} to ${topic}`,
  );
  if (result.duplicates > 0) lines.push(`${skipped} ${letters(result.duplicates)}: duplicate`);
  if (result.refused > 0) lines.push(`${skipped} ${letters(result.refused)}: refused`);
  const which = limit === undefined ? " of other groups or topics" : "";
  if (result.left) lines.push(`${left} ${letters(result.left)}${which} waiting`);
  return lines.length > 0 ? lines : [`${name} has no new dead letters`];
}
