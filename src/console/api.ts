// Answers the calls of the console's page. Lists are searched and cut here, so that the browser
// never gets 10,000 topics.

import type { CairnClient } from "../client/client.ts";
import { ConsumerGroup } from "../client/groups/group-calls.ts";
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
import { predictReplay } from "../terminal/effects/replays.ts";
import { placeOf } from "../terminal/notation/place.ts";
import { lagOf, type Monitor } from "./monitor.ts";
import { readPage } from "./record-pages.ts";
import { downloadOf, recordAt } from "./record-reads.ts";
import { detailsOf } from "./record-text.ts";
import { optionsOf, textsOf } from "./topic-settings.ts";
import type { Api, KnownTopic, Listing } from "./view/model.ts";

const ROWS_MAX = 100;
const HELD_PARTITIONS_MAX = 5;

export function apiOf(monitor: Monitor): Api {
  const { client } = monitor;
  const helpers = helpersOf(client);
  return {
    ...questionsOf(monitor),
    ...changesOf(client),
    async waiting({ topic, records }) {
      const isWaiting = records.length === 0 ? () => false : await monitor.waitingIn(topic);
      return Object.fromEntries(
        records.map((place) => [`${place.partition}/${place.offset}`, isWaiting(place)]),
      );
    },
    effectsOfDeletion: ({ kind, name }) =>
      kind === "group" ? helpers.predictGroupDeletion(name) : helpers.predictTopicDeletion(name),
    effectsOfChange: ({ name, changes }) =>
      predictConfiguring(client, name, withoutFlags(() => optionsOf(changes)).settings ?? {}),
    effectsOfReplay: ({ topics }) => predictReplay(client, async () => topics),
    access: ({ search }) => accessOf(monitor, search),
  };
}

async function accessOf(monitor: Monitor, search: string): ReturnType<Api["access"]> {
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
    members: async () => (await monitor.cluster()).members,
    findings: async () => (await monitor.cluster()).findings,
    limits: async () => (await monitor.cluster()).limits,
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
    async topic({ name }) {
      const {
        id,
        partitions,
        settings: given,
      } = await client.describeTopic(name, { unfinished: true });
      const settings = { ...TOPIC_SETTINGS, ...given };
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
    },
    records: (query) => readPage(client, query),
    record: async (place) => detailsOf(await recordAt(client.topic(place.topic), place)),
    download: (request) => downloadOf(client, request),
    async group({ name }) {
      const [group] = await Promise.all([client.group(name).describe(), monitor.groups()]);
      const positions = group.positions.map((position) => ({ ...position, lag: lagOf(position) }));
      return {
        members: group.members,
        topics: [...new Set(positions.map(({ topic }) => topic))],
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
  } satisfies Partial<Api>;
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
      await client.deleteTopic(topic.name);
    },
    async append({ topic, partition, key, value, headers }) {
      const content = value === null ? { value: "", isNull: true } : { value };
      const record = { ...content, headers, ...(key !== "" && { key }) };
      const place = partition === undefined ? {} : { partition };
      return (await client.topic(topic).append([record], place))[0];
    },
    replay: ({
      topic,
      to,
      allGroups = false,
      group = "",
      allowTopics = [],
      skipRefused,
      limit,
      dryRun,
    }) =>
      client.replayDeadLetters(topic, {
        allGroups,
        allowTopics,
        skipRefused,
        limit,
        dryRun,
        ...(to !== "" && { to }),
        ...(group !== "" && { group }),
      }),
    retryLetter: ({ topic, partition, offset, allowTopics = [] }) =>
      client
        .retryDeadLetter(topic, { partition, offset, allowTopics })
        .then((isChanged) => ({ isChanged })),
    discardLetter: ({ topic, partition, offset }) =>
      client.discardDeadLetter(topic, { partition, offset }).then((isChanged) => ({ isChanged })),
    async resetGroup({ name, topic, partition, to }) {
      const place = withoutFlags(() => placeOf(`${to}`, Date.now()));
      const only = partition === undefined ? {} : { partition };
      const effects: string[] = [];
      const helpers = helpersOf(client).reportingTo((effect) => effects.push(effect));
      await new ConsumerGroup(name, helpers.client, helpers).reset(topic, place, {
        create: false,
        ...only,
      });
      return effects;
    },
    deleteGroup: ({ name }) => client.group(name).delete(),
    abortTransaction: ({ id }) => client.abortTransaction(id),
  } satisfies Partial<Api>;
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
