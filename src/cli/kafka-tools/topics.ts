// The stand-in for kafka-topics: lists, describes, creates, grows and deletes topics, and prints what
// Kafka's tool prints.

import { SOURCE } from "../../api/kafka/broker/admin/topic-configs.ts";
import { ERROR } from "../../api/kafka/protocol/error-codes.ts";
import {
  CreatePartitions,
  CreateTopics,
  DeleteTopics,
  DescribeConfigs,
} from "../../api/kafka/protocol/topic-apis.ts";
import { visible } from "../../core/base/encoding/visible-text.ts";
import { DEFAULT_TOPIC } from "../../core/entries/topics.ts";
import { type BrokerConnection, type Reached, reachCluster } from "./connection.ts";
import { type Flags, parseFlags, UsageError } from "./flags.ts";

/** As long as Kafka's tool waits, so an init script may start before the broker. */
const TIMEOUT_MS = 60_000;
const REQUEST = { timeoutMs: 20_000 };
const TOPIC_RESOURCE = 2;

const KINDS = {
  "bootstrap-server": "value",
  list: "nothing",
  describe: "nothing",
  create: "nothing",
  alter: "nothing",
  delete: "nothing",
  topic: "value",
  partitions: "value",
  "replication-factor": "value",
  config: "values",
  "if-not-exists": "nothing",
  "if-exists": "nothing",
  "exclude-internal": "nothing",
} as const;

type FlagName = keyof typeof KINDS;
type Topic = Reached["cluster"]["topics"][number] & { readonly name: string };

interface Call {
  readonly connection: BrokerConnection;
  readonly flags: Flags<FlagName>;
  /** Those that --topic matches, or all; sorted. */
  readonly topics: readonly Topic[];
  print(line: string): void;
}

interface Action {
  readonly needs: readonly FlagName[];
  readonly takes: readonly FlagName[];
  run(call: Call): Promise<void> | void;
}

const ACTIONS: Partial<Record<FlagName, Action>> = {
  list: { needs: [], takes: ["topic", "exclude-internal"], run: list },
  describe: { needs: [], takes: ["topic", "exclude-internal", "if-exists"], run: describe },
  create: {
    needs: ["topic"],
    takes: ["partitions", "replication-factor", "config", "if-not-exists"],
    run: create,
  },
  alter: { needs: ["topic", "partitions"], takes: ["if-exists"], run: alter },
  delete: { needs: ["topic"], takes: ["if-exists", "exclude-internal"], run: remove },
};

export async function runTopics(
  words: readonly string[],
  print: (line: string) => void,
  timeoutMs: number = TIMEOUT_MS,
): Promise<void> {
  const flags = parseFlags(words, KINDS);
  const action = actionOf(flags);
  const [pattern] = flags.create === undefined ? (flags.topic ?? []) : [];
  const matches = matcherOf(pattern);
  const { connection, cluster } = await reachCluster(flags["bootstrap-server"]?.[0], timeoutMs);
  try {
    const topics = (cluster.topics as Topic[])
      .filter(({ name, isInternal }) => matches(name) && !(isInternal && flags["exclude-internal"]))
      // A new Kafka broker has no topics, and this one cannot be deleted.
      .filter(({ name }) => name !== DEFAULT_TOPIC || pattern === DEFAULT_TOPIC)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    if (pattern !== undefined && topics.length === 0 && !flags.list && !flags["if-exists"])
      throw new Error(`Topic '${pattern}' does not exist as expected`);
    await action.run({ connection, flags, topics, print });
  } finally {
    connection.close();
  }
}

function actionOf(flags: Flags<FlagName>): Action {
  const given = Object.keys(flags) as FlagName[];
  const [name, second] = given.filter((each) => each in ACTIONS);
  const action = name && ACTIONS[name];
  if (action === undefined || second !== undefined)
    throw new UsageError(
      "Command must include exactly one action: --list, --describe, --create, --alter or --delete",
    );
  const missing = action.needs.find((each) => !given.includes(each));
  if (missing !== undefined) throw new UsageError(`Missing required argument "[${missing}]"`);
  const allowed = ["bootstrap-server", name, ...action.needs, ...action.takes];
  const odd = given.find((each) => !allowed.includes(each));
  if (odd !== undefined) throw new UsageError(`--${odd} can't be used with --${name}`);
  return action;
}

/** Except for --create, a topic is a regular expression, in which a comma separates alternatives. */
function matcherOf(pattern = ".*"): (name: string) => boolean {
  const source = pattern.replaceAll(",", "|").replace(/ |^["']+|["']+$/g, "");
  try {
    const expression = new RegExp(`^(?:${source})$`);
    return (name) => expression.test(name);
  } catch {
    throw new UsageError(`${pattern} is an invalid regex.`);
  }
}

/** -1 asks for the broker's default. */
function countOf(flags: Flags<FlagName>, name: FlagName, most: number): number {
  const [text] = flags[name] ?? [];
  if (text === undefined) return -1;
  if (/^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= most) return Number(text);
  throw new UsageError(`--${name}: expected a number from 1 to ${most}, got ${text}`);
}

function check(results: readonly { errorCode: number; errorMessage?: string | null }[]): void {
  const failed = results.find(({ errorCode }) => errorCode !== ERROR.none);
  if (failed !== undefined) throw new Error(failed.errorMessage || `error ${failed.errorCode}`);
}

function list({ topics, print }: Call): void {
  print(topics.map(({ name }) => name).join("\n"));
}

async function describe({ connection, topics, print }: Call): Promise<void> {
  const resources = topics.map(({ name }) => ({
    resourceType: TOPIC_RESOURCE,
    resourceName: name,
    configurationKeys: null,
  }));
  const { results } = await connection.ask(DescribeConfigs, { resources });
  check([...topics, ...results]);
  const configsOf = new Map(results.map(({ resourceName, configs }) => [resourceName, configs]));
  for (const { name, topicId, partitions } of topics) {
    const configs = (configsOf.get(name) ?? [])
      .filter(({ configSource }) => configSource !== SOURCE.default)
      .map((config) => visible(`${config.name}=${config.value}`));
    const id = Buffer.from(topicId, "hex").toString("base64url");
    const copies = partitions[0]?.replicaNodes.length;
    print(
      `Topic: ${name}\tTopicId: ${id}\tPartitionCount: ${partitions.length}\tReplicationFactor: ${copies}\tConfigs: ${configs.join()}`,
    );
    const ordered = partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex);
    for (const { partitionIndex, leaderId, replicaNodes, isrNodes } of ordered)
      print(
        `\tTopic: ${name}\tPartition: ${partitionIndex}\tLeader: ${leaderId < 0 ? "none" : leaderId}\tReplicas: ${replicaNodes}\tIsr: ${isrNodes}\tElr: \tLastKnownElr: `,
      );
  }
}

async function create({ connection, flags, print }: Call): Promise<void> {
  const [name = ""] = flags.topic ?? [];
  const configs = (flags.config ?? []).map((pair) => {
    const [, config, value] = /^\s*([^=]+?)\s*=\s*(.*?)\s*$/.exec(pair) ?? [];
    if (config !== undefined) return { name: config, value };
    throw new UsageError(`--config: expected key=val, got ${pair}`);
  });
  const numPartitions = countOf(flags, "partitions", 2 ** 31 - 1);
  const replicationFactor = countOf(flags, "replication-factor", 2 ** 15 - 1);
  if (/[._]/.test(name))
    print(
      "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is best to use either, but not both.",
    );
  const { topics: results } = await connection.ask(CreateTopics, {
    topics: [{ name, numPartitions, replicationFactor, configs }],
    ...REQUEST,
  });
  if (results[0]?.errorCode === ERROR.topicAlreadyExists) {
    if (flags["if-not-exists"]) return;
    // Scripts look for Kafka's words.
    throw new Error(`Topic '${name}' already exists.`);
  }
  check(results);
  print(`Created topic ${name}.`);
}

async function alter({ connection, flags, topics }: Call): Promise<void> {
  const count = countOf(flags, "partitions", 2 ** 31 - 1);
  const changes = topics.map(({ name }) => ({ name, count, assignments: null }));
  check((await connection.ask(CreatePartitions, { topics: changes, ...REQUEST })).results);
}

async function remove({ connection, topics }: Call): Promise<void> {
  const topicNames = topics.map(({ name }) => name);
  const request = { topicNames, topics: topicNames.map((name) => ({ name })), ...REQUEST };
  check((await connection.ask(DeleteTopics, request)).responses);
}
