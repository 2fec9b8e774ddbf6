// Says how many records a reset of a group skips or repeats, and then makes exactly that reset. For the
// command and the console.

import { type CairnClient, CairnError } from "../../client/client.ts";
import { findOffsets } from "../../client/groups/group-calls.ts";
import { helpersOf } from "../../client/groups/group-helpers.ts";
import { findGroup, offsetsIn } from "../../client/groups/remote-group.ts";
import { plural } from "../../core/base/encoding/counts.ts";
import { CommandError, EXIT } from "../exit.ts";
import type { PlaceInLog } from "../notation/place.ts";
import type { ResetPlan } from "./reset-plan.ts";

/** The allowed skew of the clock that gave a time. */
const CLOCK_SLACK_MS = 60_000;

export async function planReset(
  client: CairnClient,
  group: string,
  topic: string,
  place: PlaceInLog,
  only: number | undefined,
): Promise<ResetPlan> {
  if (place instanceof Date && place.getTime() > Date.now() + CLOCK_SLACK_MS)
    throw new CommandError(
      "that time is in the future; to skip all records, reset to `end`",
      EXIT.usage,
    );
  const { id: topicId, partitions } = await client.describeTopic(topic);
  const offsets = await findOffsets(helpersOf(client).client, topic, place, only);
  const { committed } = await readGroup(client, group, topic);
  const moves = offsets.flatMap((to, partition) =>
    to === undefined ? [] : { partition, from: committed[partition] ?? null, to },
  );
  let [skipped, repeated] = [0, 0];
  for (const { partition, from, to } of moves) {
    const start = partitions[partition]?.startOffset ?? 0;
    const distance = Math.max(start, to) - Math.max(start, from ?? 0);
    if (distance > 0) skipped += distance;
    else repeated -= distance;
  }
  // Transaction markers and compacted records have offsets too.
  const amount = (count: number) =>
    count === 0 ? "no records" : `up to ${plural(count, "record")}`;
  const effect = `skips ${amount(skipped)}, and repeats ${amount(repeated)}`;
  return { group, topic, topicId, moves, effect };
}

/** Commits the planned offsets, so it skips no record that has arrived since the plan. `helpers` report its effects. */
export async function applyReset(
  client: CairnClient,
  { group, topic, topicId, moves }: ResetPlan,
  helpers = helpersOf(client),
): Promise<void> {
  const { id } = await client.describeTopic(topic);
  const { committed, isInUse } = await readGroup(client, group, topic);
  const hasMoved = moves.some(({ partition, from }) => (committed[partition] ?? null) !== from);
  if (id !== topicId || hasMoved) {
    if (isInUse)
      throw new CairnError("group-in-use", `the group ${group} has members: stop them first`);
    const what = `the offsets of ${group} in ${topic} have changed meanwhile, so it was not reset`;
    throw new CairnError("change-refused", what);
  }
  await helpers.reset(group, topic, listTargets(moves), undefined);
}

/** Says what the reset would do to waiting retries. */
export function predictReset(
  client: CairnClient,
  { group, topic, moves }: ResetPlan,
): Promise<string[]> {
  return helpersOf(client).predictReset(group, topic, listTargets(moves));
}

function listTargets(moves: ResetPlan["moves"]): (number | undefined)[] {
  const offsets: (number | undefined)[] = [];
  for (const { partition, to } of moves) offsets[partition] = to;
  return Array.from(offsets);
}

async function readGroup(client: CairnClient, name: string, topic: string) {
  const group = await findGroup(helpersOf(client).client, name);
  return {
    committed: offsetsIn(group?.offsets ?? [], topic),
    isInUse: Boolean(group?.members.length),
  };
}
