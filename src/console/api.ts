// Answers the calls of the console's page. Lists are searched and cut here, so that the browser
// never gets 10,000 topics.

import type { CairnClient, TopicDescription } from "../client/client.ts";
import { helpersOf } from "../client/groups/group-helpers.ts";
import { parseRetryTopic } from "../core/base/dead-letters.ts";
import { describeUnfinished } from "../core/base/faults.ts";
import { objectOfRule, subjectOfRule } from "../core/entries/access.ts";
import {
  isUnfinished,
  MESSAGE_BYTES_MAX,
  TOPIC_SETTINGS,
  warningsOfSettings,
} from "../core/entries/topics.ts";
import { predictConfiguring } from "../terminal/effects/deletions.ts";
import { countWaiting, isOwnRetryTopic, listProcesses } from "../terminal/effects/group-facts.ts";
import { predictReplay } from "../terminal/effects/replays.ts";
import { applyReset, planReset, predictReset } from "../terminal/effects/resets.ts";
import { placeOf } from "../terminal/notation/place.ts";
import { findKeyValue, predictAppend } from "./keys.ts";
import { type Monitor, showStall } from "./monitor.ts";
import { readPage } from "./record-pages.ts";
import { downloadOf, recordAt } from "./record-reads.ts";
import { detailsOf } from "./record-text.ts";
import { optionsOf, textsOf } from "./topic-settings.ts";
import type {
  ConsoleApi,
  KnownTopic,
  Listing,
  Replayed,
  ReplayPlan,
  ReplayRequest,
} from "./view/model.ts";

const ROWS_MAX = 100;
const HELD_PARTITIONS_MAX = 5;

export function apiOf(monitor: Monitor): ConsoleApi {
  const { client } = monitor;
  const helpers = helpersOf(client);
  return {
    ...questionsOf(monitor),
    ...changesOf(client),
    async states({ topic, records }) {
      if (records.length === 0) return {};
      const lookUp = await monitor.statesIn(topic);
      return Object.fromEntries(
        records.map((place) => [`${place.partition}/${place.offset}`, lookUp(place)]),
      );
    },
    async effectsOfDeletion({ kind, name }) {
      if (kind === "topic") return helpers.predictTopicDeletion(name);
      await checkStopped(client, name);
      return helpers.predictGroupDeletion(name);
    },
    async effectsOfChange({ name, changes }) {
      const { partitions, settings = {} } = withoutFlags(() => optionsOf(changes));
      if (partitions !== undefined)
        checkPartitions(await client.describeTopic(name), partitions, settings);
      return predictConfiguring(client, name, settings);
    },
    async planReplay(request) {
      const { id, partitions } = await client.describeTopic(request.topic);
      const before = partitions.map(({ endOffset }) => endOffset);
      const result = await replay(client, { ...request, before }, true);
      const warnings = await predictReplay(client, async () => Object.keys(result.replayed));
      return { ...result, id, before, warnings };
    },
    async planReset({ name, topic, partition, to }) {
      await checkStopped(client, name);
      const plan = await planReset(
        client,
        name,
        topic,
        withoutFlags(() => placeOf(`${to}`, Date.now())),
        partition,
      );
      return { ...plan, warnings: await predictReset(client, plan) };
    },
    keyValue: ({ topic, key }) => findKeyValue(client, topic, key),
    effectsOfAppend: (record) => predictAppend(client, record),
    access: ({ search }) => accessOf(monitor, search),
  };
}

async function accessOf(monitor: Monitor, search: string): ReturnType<ConsoleApi["access"]> {
  const { mode, users, fileUsers, rules } = await monitor.access();
  const found = <Row extends object>(rows: Row[]): Listing<Row> =>
    listing(
      rows.filter((row) =>
        Object.values(row).join(" ").toLowerCase().includes(search.toLowerCase()),
      ),
    );
  const rows = rules.map((rule) => {
    const { permission, operation, host } = rule;
    return {
      subject: subjectOfRule(rule),
      permission,
      operation,
      object: objectOfRule(rule),
      host,
    };
  });
  const named = (names: readonly string[], place: string) => names.map((name) => ({ name, place }));
  return {
    mode,
    users: found([...named(users, "log"), ...named(fileUsers, "file")]),
    rules: found(rows),
  };
}

function questionsOf(monitor: Monitor) {
  const { client } = monitor;
  return {
    cluster: () => monitor.cluster(),
    throughput: () => monitor.topics().then(() => monitor.throughput),
    async topics({ search }) {
      const { rows, total } = matching(await monitor.topics(), search);
      return {
        rows: rows.map((row) => ({
          ...row,
          sizeBytes: totalOf(monitor.sizesOf(row.id)),
          recordBytes: totalOf(monitor.recordSizesOf(row.id)),
          offloadSizes: monitor.offloadSizesOf(row.id),
        })),
        total,
      };
    },
    groups: async ({ search }) => matching(await monitor.groups(), search),
    deadLetters: () => monitor.groups().then(() => listing(monitor.letters)),
    topic: ({ name }) => describeTopic(monitor, name),
    records: (query) => readPage(client, query),
    record: async (place) => detailsOf(await recordAt(client.topic(place.topic), place)),
    download: (request) => downloadOf(client, request),
    async group({ name }) {
      const [group] = await Promise.all([client.group(name).describe(), monitor.groups()]);
      const positions = await Array.fromAsync(group.positions, async (position) => {
        return { ...position, lag: await countWaiting(client, position, monitor.deniedTopics) };
      });
      const topics = [...new Set(positions.map(({ topic }) => topic))];
      const isRetry = (topic: string) => Number(isOwnRetryTopic(name, topic));
      return {
        members: listProcesses(group),
        stall: group.stall === undefined ? null : showStall(group.stall),
        topics: topics.sort((a, b) => isRetry(a) - isRetry(b)),
        positions: listing(positions.sort((a, b) => b.lag - a.lag)),
        lag: monitor.lags.get(name) ?? [],
      };
    },
    async transactions({ topic }) {
      const rows = (await monitor.transactions()).map((open) => {
        const held = open.partitions.filter((one) => topic === undefined || one.topic === topic);
        return { ...open, partitions: listing(held, HELD_PARTITIONS_MAX) };
      });
      return listing(rows.filter(({ partitions }) => topic === undefined || partitions.total > 0));
    },
  } satisfies Partial<ConsoleApi>;
}

async function describeTopic(monitor: Monitor, name: string): ReturnType<ConsoleApi["topic"]> {
  const topic = await monitor.client.describeTopic(name, { unfinished: true });
  const { id, partitions } = topic;
  const settings = { ...TOPIC_SETTINGS, ...topic.settings };
  return {
    name,
    id,
    partitions,
    retryDelayMs: parseRetryTopic(name)?.delayMs ?? null,
    sizes: monitor.sizesOf(id),
    recordSizes: monitor.recordSizesOf(id),
    settings: textsOf(settings, partitions.length),
    warnings: isUnfinished({ settings })
      ? [describeUnfinished(name)]
      : warningsOfSettings(settings, MESSAGE_BYTES_MAX),
  };
}

function changesOf(client: CairnClient) {
  const checkSame = async ({ name, id }: KnownTopic): Promise<void> => {
    if ((await client.describeTopic(name, { unfinished: true })).id === id) return;
    throw new Error(
      `The topic ${name} was deleted and created again meanwhile. Nothing was changed.`,
    );
  };
  return {
    createTopic: ({ name, partitions }) =>
      client.createTopic(name, partitions === undefined ? {} : { partitions }),
    async configureTopic(topic) {
      const options = withoutFlags(() => optionsOf(topic.changes));
      await checkSame(topic);
      await client.configureTopic(topic.name, options);
    },
    async deleteTopic(topic) {
      await checkSame(topic);
      await client.deleteTopic(topic.name, { force: true });
    },
    async append({ topic, partition, key, value, headers }) {
      const content = value === null ? { value: "", isNull: true } : { value };
      const record = { ...content, headers, ...(key !== "" && { key }) };
      const place = partition === undefined ? {} : { partition };
      return (await client.topic(topic).append([record], place))[0];
    },
    async replay(request) {
      await checkSame({ name: request.topic, id: request.id });
      return replay(client, request, false);
    },
    async retryLetter({ topic, id, partition, offset, allowTopics }) {
      await checkSame({ name: topic, id });
      return { isChanged: await client.retryDeadLetter(topic, { partition, offset, allowTopics }) };
    },
    async discardLetter({ topic, id, partition, offset }) {
      await checkSame({ name: topic, id });
      return { isChanged: await client.discardDeadLetter(topic, { partition, offset }) };
    },
    async resetGroup(plan) {
      await checkStopped(client, plan.group);
      const effects: string[] = [];
      await applyReset(
        client,
        plan,
        helpersOf(client).reportingTo((effect) => effects.push(effect)),
      );
      return effects;
    },
    deleteGroup: ({ name }) => client.group(name).delete(),
    abortTransaction: ({ id, serial }) => client.abortTransaction(id, { serial }),
  } satisfies Partial<ConsoleApi>;
}

function replay(
  client: CairnClient,
  request: ReplayRequest & Pick<ReplayPlan, "before"> & { allowTopics?: readonly string[] },
  dryRun: boolean,
): Promise<Replayed> {
  const { topic, to, group, allGroups, allowTopics = [], skipRefused, limit, before } = request;
  const options = { allGroups, allowTopics, skipRefused, limit, before, dryRun };
  return client.replayDeadLetters(topic, {
    ...options,
    ...(to !== "" && { to }),
    ...(group !== "" && { group }),
  });
}

// The next two calls refuse early, so the user is not asked to confirm what the cluster would refuse.

async function checkStopped(client: CairnClient, group: string): Promise<void> {
  if ((await client.group(group).describe()).members.length === 0) return;
  throw new Error(`The group ${group} has members. Stop them first.`);
}

function checkPartitions(
  { name, partitions, settings }: TopicDescription,
  count: number,
  { cleanup = settings.cleanup ?? "delete" }: TopicDescription["settings"],
): void {
  if (count < partitions.length)
    throw new Error(`A topic never gets fewer partitions, and ${name} has ${partitions.length}.`);
  const hasRecords = partitions.some(({ startOffset, endOffset }) => startOffset < endOffset);
  if (count > partitions.length && cleanup !== "delete" && hasRecords)
    throw new Error(
      "A compacted topic with records cannot get more partitions. Copy it to a new topic.",
    );
}

/** The parsers of the commands begin an error with their flag, which the page does not have. */
function withoutFlags<Result>(parse: () => Result): Result {
  try {
    return parse();
  } catch (error) {
    throw new Error((error as Error).message.replace(/^--[a-z-]+: expected/, "Expected"));
  }
}

function totalOf(sizes: readonly (number | null)[]): number | null {
  return sizes.reduce((total, bytes) => (bytes === null ? total : (total ?? 0) + bytes), null);
}

function matching<Row extends { name: string }>(rows: readonly Row[], text: string): Listing<Row> {
  const wanted = text.trim().toLowerCase();
  return listing(rows.filter(({ name }) => name.toLowerCase().includes(wanted)));
}

function listing<Row>(rows: readonly Row[], rowsMax = ROWS_MAX): Listing<Row> {
  return { rows: rows.slice(0, rowsMax), total: rows.length };
}
