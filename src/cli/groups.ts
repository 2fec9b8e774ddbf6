// `cairn groups`: lists, describes, resets and deletes consumer groups.

import type { GroupDescription, GroupPosition, TopicDescription } from "../client/client.ts";
import { CairnError } from "../client/errors.ts";
import { ownerOf } from "../client/workers/retry-topics.ts";
import { parseRetryTopic } from "../core/base/dead-letters.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { applyReset, planReset } from "../terminal/effects/resets.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { type Place, placeOf } from "../terminal/notation/place.ts";
import { drawTable } from "../terminal/table.ts";
import { formatAsJson, grouped, printLines, printNote, printResult } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import { printEffects } from "./effects.ts";
import {
  type ClusterFlags,
  hintWithName,
  type OutputFlags,
  type PlaceFlags,
  placeFlagsOf,
  quoted,
} from "./hints.ts";

export async function runGroupList(flags: OutputFlags): Promise<void> {
  await withClient(findTarget(flags), {}, async (client) => {
    const groups = client.iterateGroups();
    await printLines(flags.json === true ? formatAsJson(groups) : await drawGroups(groups));
  });
}

export async function runGroupDescribe(name: string, flags: OutputFlags): Promise<void> {
  const group = await withClient(findTarget(flags), {}, (client) => client.group(name).describe());
  await printResult(flags, group, drawGroup(group, flags));
}

export interface ResetFlags extends OutputFlags, ConfirmFlags, PlaceFlags {
  /** As `cairn consume --from`. */
  readonly to?: string;
  readonly create?: boolean;
}

export async function runGroupReset(name: string, flags: ResetFlags): Promise<void> {
  const { topic } = flags;
  if (topic === undefined) throw new CommandError("name a topic with --topic", EXIT.usage);
  if (flags.to === undefined)
    throw new CommandError("name a place with --to, such as begin, end or 1h", EXIT.usage);
  const place = placeOf(flags.to, Date.now(), "--to");
  const { partition } = placeFlagsOf(flags);
  const where = partition === undefined ? topic : `${topic}/${partition}`;
  const what = `the group ${name} in ${where} to ${placeText(place)}`;
  const group = await withClient(findTarget(flags), {}, async (client) => {
    await printEffects(client);
    const plan = await planReset(client, name, topic, place, partition);
    await client
      .group(name)
      .describe()
      .catch((error: unknown) => {
        if (!(error instanceof CairnError) || error.code !== "group-not-found") throw error;
        if (flags.create === true) return;
        const { code, message, facts } = error;
        throw new CairnError(code, `${message}; to create it, add --create`, { facts });
      });
    await confirm(
      `Reset ${what}? It ${plan.effect}.`,
      `this sets ${what}, which ${plan.effect}`,
      flags,
    );
    await applyReset(client, plan);
    const described = await client.group(name).describe();
    if (place !== "begin") await warnOfRetries(described, topic, place, client.iterateTopics());
    return described;
  });
  await printResult(flags, group, drawGroup(group, flags));
}

/** A mirror copies finished retries too, and a group without offsets there would repeat them all. */
async function warnOfRetries(
  { name, positions }: GroupDescription,
  source: string,
  place: Place,
  topics: AsyncIterable<TopicDescription>,
): Promise<void> {
  for await (const { name: topic, partitions } of topics) {
    const retries = parseRetryTopic(topic);
    if (retries?.source !== source || retries.owner !== ownerOf(name)) continue;
    if (positions.some((position) => position.topic === topic && position.offset !== null))
      continue;
    if (partitions.every(({ startOffset, endOffset }) => startOffset === endOffset)) continue;
    const to = place instanceof Date ? new Date(+place - retries.delayMs).toISOString() : "TIME";
    printNote(
      `warning: the group will run every retry in ${topic}, even finished ones; to skip those that were due, reset it with --topic ${topic} --to ${to}`,
    );
  }
}

export async function runGroupDelete(name: string, flags: OutputFlags & ConfirmFlags) {
  const what = `the group ${name} and its offsets`;
  await withClient(findTarget(flags), {}, async (client) => {
    await printEffects(client, (helpers) => helpers.predictGroupDeletion(name));
    await confirm(`Delete ${what}?`, `this deletes ${what}`, flags);
    await client.group(name).delete();
  });
  await printResult(flags, { deleted: name }, `the group ${name} was deleted`);
}

function placeText(place: Place): string {
  if (place === "begin") return "the first record";
  if (place === "end") return "the end";
  return place instanceof Date ? place.toISOString() : `offset ${place}`;
}

export async function drawGroups(
  groups: Iterable<GroupDescription> | AsyncIterable<GroupDescription>,
): Promise<readonly string[]> {
  const rows = await Array.fromAsync(groups, ({ name, members, positions }) => {
    const behind = positions.reduce((sum, position) => sum + behindOf(position), 0);
    const expired = positions.reduce((sum, position) => sum + expiredOf(position), 0);
    const ending = expired === 0 ? "" : `, and ${grouped(expired)} deleted unread`;
    return [name, members.length, positions.length, `${grouped(behind)}${ending}`];
  });
  if (rows.length === 0) return ["there are no consumer groups"];
  return drawTable(["group", "members", "partitions", "behind"], rows);
}

export function drawGroup(
  { name, members, positions }: GroupDescription,
  flags: ClusterFlags = {},
): readonly string[] {
  const count = members.length === 1 ? "1 member" : `${members.length} members`;
  const names = new Map(members.map(({ id, instance }) => [id, instance || id]));
  const rows = positions.map((position) => {
    const { topic, partition, offset, member } = position;
    const reader = names.get(member ?? "") ?? member ?? "none";
    return [topic, partition, offset ?? "none", grouped(behindOf(position)), reader];
  });
  const warnings = positions.filter(expiredOf).map((position) => {
    const { topic, partition, offset, startOffset } = position;
    const what = `offsets ${offset} to ${startOffset - 1} of ${topic}/${partition} were deleted unread`;
    const place = `--topic ${quoted(topic)} --partition ${partition} --to begin`;
    return `${what}; to go on, run \`${hintWithName("groups reset", name, place, flags)}\``;
  });
  return [
    `${name}: ${count}`,
    ...drawTable(["topic", "partition", "next offset", "behind", "member"], rows),
    ...warnings,
  ];
}

/** The offsets that were deleted before the group had passed them. */
export function expiredOf({ offset, startOffset }: GroupPosition): number {
  return Math.max(0, startOffset - (offset ?? startOffset));
}

/** The offsets that the group has not passed. */
function behindOf({ offset, startOffset, endOffset }: GroupPosition): number {
  return Math.max(0, endOffset - Math.max(offset ?? startOffset, startOffset));
}
