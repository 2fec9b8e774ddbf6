// `cairn groups`: lists, describes, resets and deletes consumer groups.

import type {
  CairnClient,
  GroupDescription,
  GroupPosition,
  TopicReadOptions,
} from "../client/client.ts";
import { CairnError } from "../client/errors.ts";
import { ownerOf } from "../client/workers/retry-topics.ts";
import { parseRetryTopic } from "../core/base/dead-letters.ts";
import { grouped, plural } from "../core/base/encoding/counts.ts";
import { compareStalls } from "../core/base/group-stalls.ts";
import { nullIf } from "../mirror/side.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import {
  countWaiting,
  describeStall,
  listProcesses,
  measureLag,
} from "../terminal/effects/group-facts.ts";
import type { ResetPlan } from "../terminal/effects/reset-plan.ts";
import { applyReset, planReset } from "../terminal/effects/resets.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { type PlaceInLog, placeOf } from "../terminal/notation/place.ts";
import { drawTable } from "../terminal/table.ts";
import { formatAsJson, printLines, printNote, printResult } from "../terminal/terminal.ts";
import { withLeader } from "./connect.ts";
import { printEffects } from "./effects.ts";
import {
  type ClusterFlags,
  hintWithName,
  type OutputFlags,
  type PlaceFlags,
  placeFlagsOf,
  quoted,
} from "./hints.ts";

/** A group whose positions in retry topics may have the number of retries that wait. */
interface CountedGroup extends GroupDescription {
  readonly positions: readonly (GroupPosition & { readonly waiting?: number })[];
}

export async function runGroupList(flags: OutputFlags): Promise<void> {
  await withLeader(flags, async (client) => {
    if (flags.json === true) return printLines(formatAsJson(listStuckFirst(client)));
    await printLines(
      await drawGroups(client.iterateGroups(), (group) => countRetries(client, group)),
    );
  });
}

/** Goes through the groups twice, because all of them may not fit into memory. */
async function* listStuckFirst(client: CairnClient): AsyncGenerator<GroupDescription> {
  const stuck = await findStuck(client.iterateGroups());
  yield* stuck;
  const names = new Set(stuck.map(({ name }) => name));
  for await (const group of client.iterateGroups()) if (!names.has(group.name)) yield group;
}

async function findStuck(groups: AsyncIterable<GroupDescription>): Promise<GroupDescription[]> {
  const stuck: GroupDescription[] = [];
  for await (const group of groups) if (group.stall?.isStuck) stuck.push(group);
  return stuck.sort((a, b) => compareStalls(a.stall, b.stall));
}

export async function runGroupDescribe(name: string, flags: OutputFlags): Promise<void> {
  await withLeader(flags, async (client) => {
    await printGroup(client, await client.group(name).describe(), flags);
  });
}

async function printGroup(client: CairnClient, group: GroupDescription, flags: OutputFlags) {
  const lines = flags.json === true ? [] : drawGroup(await countRetries(client, group), flags);
  await printResult(flags, group, lines);
}

async function countRetries(client: CairnClient, group: GroupDescription): Promise<CountedGroup> {
  const positions = await Array.fromAsync(group.positions, async (position) => {
    return { ...position, waiting: await countWaiting(client, position) };
  });
  return { ...group, positions };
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
  await withLeader(flags, async (client) => {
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
    const retries = place === "begin" ? [] : await findRetries(client, name, topic);
    const isSwitch = place instanceof Date && partition === undefined;
    const copies = isSwitch ? await planCopiedRetries(client, name, retries, place) : [];
    for (const copy of copies)
      printNote(
        `${copy.topic} has mirrored retries; its reset to those not yet due ${copy.effect}`,
      );
    await confirm(
      `Reset ${what}? It ${plan.effect}.`,
      `this sets ${what}, which ${plan.effect}`,
      flags,
    );
    for (const each of [...copies, plan]) await applyReset(client, each);
    const described = await client.group(name).describe();
    warnOfRetries(described, retries, place);
    await printGroup(client, described, flags);
  });
}

interface Retries {
  readonly topic: string;
  readonly delayMs: number;
}

/** Returns the group's retry topics for `source` that are not empty. */
async function findRetries(client: CairnClient, group: string, source: string): Promise<Retries[]> {
  const found: Retries[] = [];
  for await (const { name: topic, partitions } of client.iterateTopics()) {
    const retries = parseRetryTopic(topic);
    if (retries?.source !== source || retries.owner !== ownerOf(group)) continue;
    if (partitions.some(({ startOffset, endOffset }) => startOffset < endOffset))
      found.push({ topic, delayMs: retries.delayMs });
  }
  return found;
}

/**
 * Plans to skip the retries that were due before `time` in topics that a mirror has filled, because it
 * copies finished retries too. An offset that the group has there only moves back.
 */
async function planCopiedRetries(
  client: CairnClient,
  group: string,
  retries: readonly Retries[],
  time: Date,
): Promise<ResetPlan[]> {
  const plans: ResetPlan[] = [];
  for (const { topic, delayMs } of retries) {
    // A worker's own retries have no `createdMs`.
    const [createdMs] = (await readRetries(client, topic, { limit: 1 })) ?? [];
    if (createdMs === undefined) continue;
    const plan = await planReset(client, group, topic, new Date(+time - delayMs), undefined);
    const isNeeded = plan.moves.some(({ from, to }) => from !== to);
    if (isNeeded && plan.moves.every(({ from, to }) => from === null || to <= from))
      plans.push(plan);
  }
  return plans;
}

/** Returns the `createdMs` of each record; null if this client may not read the topic. */
function readRetries(client: CairnClient, topic: string, options: TopicReadOptions) {
  const records = client.topic(topic).read({ ...options, ifTrimmed: "earliest", ifHeld: "end" });
  return Array.fromAsync(records, ({ createdMs }) => createdMs).catch(nullIf("permission-denied"));
}

/** Warns of retry topics in which the group has no offsets, and so would repeat finished retries. */
function warnOfRetries(
  { positions }: GroupDescription,
  retries: readonly Retries[],
  place: PlaceInLog,
): void {
  for (const { topic, delayMs } of retries) {
    if (positions.some((position) => position.topic === topic && position.offset !== null))
      continue;
    const to = place instanceof Date ? new Date(+place - delayMs).toISOString() : "TIME";
    printNote(
      `warning: the group will run every retry in ${topic}, even finished ones; to skip those that were due, reset it with --topic ${topic} --to ${to}`,
    );
  }
}

export async function runGroupDelete(name: string, flags: OutputFlags & ConfirmFlags) {
  const what = `the group ${name} and its offsets`;
  await withLeader(flags, async (client) => {
    await printEffects(client, (helpers) => helpers.predictGroupDeletion(name));
    await confirm(`Delete ${what}?`, `this deletes ${what}`, flags);
    await client.group(name).delete();
  });
  await printResult(flags, { deleted: name }, `the group ${name} was deleted`);
}

function placeText(place: PlaceInLog): string {
  if (place === "begin") return "the first record";
  if (place === "end") return "the end";
  return place instanceof Date ? place.toISOString() : `offset ${place}`;
}

export async function drawGroups(
  groups: Iterable<GroupDescription> | AsyncIterable<GroupDescription>,
  count = async (group: GroupDescription): Promise<CountedGroup> => group,
): Promise<readonly string[]> {
  const rows = await Array.fromAsync(groups, async (group) => {
    const { name, positions, stall } = await count(group);
    const behind = positions.reduce((sum, position) => sum + behindOf(position), 0);
    const expired = positions.reduce((sum, position) => sum + expiredOf(position), 0);
    const ending = expired === 0 ? "" : `, and ${grouped(expired)} deleted unread`;
    const { length: members } = listProcesses(group);
    return { stall, cells: [name, members, positions.length, `${grouped(behind)}${ending}`] };
  });
  if (rows.length === 0) return ["there are no consumer groups"];
  rows.sort((a, b) => compareStalls(a.stall, b.stall));
  const head = ["group", "members", "partitions", "behind"];
  if (!rows[0]?.stall?.isStuck)
    return drawTable(
      head,
      rows.map(({ cells }) => cells),
    );
  const lines = rows.map(({ stall, cells }) => [
    ...cells,
    stall?.isStuck ? describeStall(stall) : "",
  ]);
  return drawTable([...head, "stuck"], lines);
}

export function drawGroup(
  { name, members, positions, stall }: CountedGroup,
  flags: ClusterFlags = {},
): readonly string[] {
  const count = plural(listProcesses({ name, members }).length, "member");
  const names = new Map(members.map(({ id, instance }) => [id, instance || id]));
  const rows = positions.map((position) => {
    const { topic, partition, offset, member } = position;
    const reader = names.get(member ?? "") ?? member ?? "none";
    return [topic, partition, offset ?? "none", grouped(behindOf(position)), reader];
  });
  const workers = members.flatMap(({ id, worker }) => {
    if (worker === undefined || (worker.state === "running" && worker.error === "")) return [];
    const error = worker.error === "" ? "" : `; last error: ${worker.error}`;
    return `${names.get(id)}: ${worker.state}${error}`;
  });
  const warnings = positions.filter(expiredOf).map((position) => {
    const { topic, partition, offset, startOffset } = position;
    const what = `offsets ${offset} to ${startOffset - 1} of ${topic}/${partition} were deleted unread`;
    const place = `--topic ${quoted(topic)} --partition ${partition} --to begin`;
    return `${what}; to go on, run \`${hintWithName("groups reset", name, place, flags)}\``;
  });
  return [
    `${name}: ${count}`,
    ...(stall === undefined
      ? []
      : [`${stall.isStuck ? "stuck" : "resting"}: ${describeStall(stall)}`]),
    ...drawTable(["topic", "partition", "next offset", "behind", "member"], rows),
    ...workers,
    ...warnings,
  ];
}

/** The offsets that were deleted before the group had passed them. */
export function expiredOf({ offset, startOffset }: GroupPosition): number {
  return Math.max(0, startOffset - (offset ?? startOffset));
}

/** The retries that wait, if they were counted; else the offsets that the group has not passed. */
function behindOf(position: CountedGroup["positions"][number]): number {
  return position.waiting ?? measureLag(position);
}
