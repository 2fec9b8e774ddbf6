// `cairn groups delete --with-helpers`: removes a worker for good, with its retry topics, its dead
// letters, and their progress and count. Only names and headers link these to the group, so a topic
// that anything else uses stays.

import type { CairnClient, GroupDescription, TopicDescription } from "../client/client.ts";
import { originOf } from "../client/dead-letters/letter-headers.ts";
import { helpersOf } from "../client/groups/group-helpers.ts";
import { isRetry, ownerOf } from "../client/workers/retry-topics.ts";
import { PROGRESS_SUFFIX, parseRetryTopic, waitingGroupOf } from "../core/base/dead-letters.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { CommandError } from "../terminal/exit.ts";
import { printNote, printResult } from "../terminal/terminal.ts";
import { withLeader } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";
import { titleOf } from "./topics.ts";

interface Helpers {
  readonly topics: TopicDescription[];
  /** The groups that count the letters. */
  readonly counters: string[];
}

interface GroupSummary {
  readonly name: string;
  readonly hasMembers: boolean;
  readonly topics: ReadonlySet<string>;
}

function summarizeGroup({ name, members, positions }: GroupDescription): GroupSummary {
  return {
    name,
    hasMembers: members.length > 0,
    topics: new Set(positions.map(({ topic }) => topic)),
  };
}

export async function runGroupRemoval(
  name: string,
  flags: OutputFlags & ConfirmFlags,
): Promise<void> {
  const deleted = await withLeader(flags, async (client) => {
    const groups = await Array.fromAsync(client.iterateGroups(), summarizeGroup);
    const group = groups.find((each) => each.name === name);
    if (group?.hasMembers) throw new CommandError(`the group ${name} has members: stop them first`);
    const { topics, counters } = await helpersOfGroup(client, name, groups);
    // An interrupted run may have deleted the group already.
    const hasGroup = group !== undefined || topics.length === 0;
    if (group === undefined && hasGroup) await client.group(name).describe();
    const all = [
      ...(hasGroup ? [`the group ${name} and its offsets`] : []),
      ...topics.map(titleOf),
      ...counters.map((counter) => `the group ${counter}`),
    ];
    printNote(["this deletes:", ...all.map((each) => `  ${each}`)]);
    await confirm("Delete all these?", "nothing was deleted", flags);
    await checkUnchanged(client, topics);
    // The client would warn of what each step leaves for the next one.
    helpersOf(client).warn = () => undefined;
    // The cluster refuses this if a member has joined meanwhile.
    if (hasGroup) await client.group(name).delete();
    for (const topic of topics) await client.deleteTopic(topic.name, { force: true });
    for (const counter of counters) await client.group(counter).delete();
    return { deleted: name, topics: topics.map((topic) => topic.name), groups: counters };
  });
  await printResult(flags, deleted, `the group ${name} was deleted with its helpers`);
}

async function helpersOfGroup(
  client: CairnClient,
  name: string,
  groups: readonly GroupSummary[],
): Promise<Helpers> {
  const groupNames = new Set(groups.map((each) => each.name));
  const isRetries = (topic: string): boolean => parseRetryTopic(topic)?.owner === ownerOf(name);
  const hasCounter = (topic: string): boolean => groupNames.has(waitingGroupOf(topic));
  const all: TopicDescription[] = [];
  for await (const topic of client.iterateTopics())
    if (isRetries(topic.name) || hasCounter(topic.name) || topic.name.endsWith(PROGRESS_SUFFIX))
      all.push(topic);
  const readersOf = (topic: string): string[] =>
    groups.filter(({ topics }) => topics.has(topic)).map((each) => each.name);
  const found: Helpers = { topics: [], counters: [] };
  const isFree = (topic: string): boolean => {
    const others = readersOf(topic).filter(
      (each) => each !== name && each !== waitingGroupOf(topic),
    );
    if (others.length > 0) printNote(`${topic} stays, because ${others.join(", ")} read it`);
    return others.length === 0;
  };
  for (const topic of all) {
    const counter = waitingGroupOf(topic.name);
    if (isRetries(topic.name)) {
      if ((await hasOnlyRetries(client, topic.name)) && isFree(topic.name))
        found.topics.push(topic);
    } else if (hasCounter(topic.name)) {
      const writers = await writersOf(client, topic.name);
      // Without letters, only the usual name links the topic to the group.
      if (writers.size === 0 && topic.name.endsWith("-dead"))
        for (const reader of readersOf(topic.name.slice(0, -"-dead".length))) writers.add(reader);
      if (!writers.has(name)) continue;
      if (writers.size > 1) printNote(`${topic.name} stays, because others write to it too`);
      if (writers.size > 1 || !isFree(topic.name)) continue;
      // The progress goes last: without it, letters that were replayed would wait again.
      found.topics.push(topic, ...all.filter((each) => each.name === topic.name + PROGRESS_SUFFIX));
      found.counters.push(counter);
    }
  }
  return found;
}

async function hasOnlyRetries(client: CairnClient, topic: string): Promise<boolean> {
  for await (const record of client.topic(topic).read({ ifTrimmed: "earliest" })) {
    if (isRetry(record)) continue;
    printNote(`${topic} stays, because it has records that are no retries`);
    return false;
  }
  return true;
}

/** The groups whose letters are in a topic. The empty name stands for any other record. */
async function writersOf(client: CairnClient, topic: string): Promise<Set<string>> {
  const writers = new Set<string>();
  for await (const record of client.topic(topic).read({ ifTrimmed: "earliest" }))
    writers.add(originOf(record)?.group ?? "");
  return writers;
}

async function checkUnchanged(
  client: CairnClient,
  topics: readonly TopicDescription[],
): Promise<void> {
  const endOf = ({ id, partitions }: TopicDescription): string =>
    [id, ...partitions.map(({ endOffset }) => endOffset)].join();
  for (const topic of topics) {
    if (endOf(await client.describeTopic(topic.name)) === endOf(topic)) continue;
    throw new CommandError(`nothing was deleted, because ${topic.name} has got new records`);
  }
}
