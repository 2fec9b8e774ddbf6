// How `cairn kafka-start` reads the variables and volumes of a Kafka container, and where it stops.

import { cpSync, existsSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { setMark } from "../../src/agent/kafka-start/mark.ts";
import { planStart, type StartContext } from "../../src/agent/kafka-start/plan.ts";
import { parseMounts, Volumes } from "../../src/agent/kafka-start/volumes.ts";
import { localAgentFlags } from "../../src/cli/local-agent.ts";
import { createNode } from "../../src/exports/node.ts";
import { useFolder } from "../suites/e2e/program.ts";

const folder = useFolder();
const logs = { agent: path.join(folder, "agent"), kafka: path.join(folder, "kafka") };

beforeAll(async () => {
  for (const [kind, dataDir] of Object.entries(logs)) {
    const address = `127.0.0.1:${(await findFreePorts(1))[0]}`;
    const node = await createNode({ name: "old", dataDir, address, peers: { old: address } });
    await node.stop();
    await setMark(dataDir, kind === "kafka");
  }
});

interface Service extends Partial<Pick<StartContext, "command" | "mayBeAgent">> {
  readonly env?: Record<string, string>;
  /** Beside the image's own two, which have no names. */
  readonly volumes?: readonly string[];
  readonly files?: readonly string[];
  /** The volumes that have a log, and who began it. */
  readonly logs?: Record<string, keyof typeof logs>;
  readonly foreign?: string;
  readonly dataDir?: string;
}

/** The settings as they are logged, with the notes; or else the reasons to stop, or "agent". */
function outcomeOf({ env = {}, volumes = [], files = [], ...service }: Service): string {
  const root = mkdtempSync(path.join(folder, "root-"));
  const unnamed = ["/data", "/var/lib/kafka/data"].filter((at) => !volumes.includes(at));
  for (const file of files) {
    mkdirSync(path.dirname(root + file), { recursive: true });
    writeFileSync(root + file, "");
  }
  for (const at of [...unnamed, ...volumes].filter((each) => !files.includes(each)))
    mkdirSync(root + at, { recursive: true });
  for (const [at, kind] of Object.entries(service.logs ?? {}))
    cpSync(logs[kind], `${root}${at}/cairn`, { recursive: true });
  const container = {
    root,
    mounts: [...unnamed, ...volumes].map((at) => ({ at, isAnonymous: unnamed.includes(at) })),
    checkWritable(at: string) {
      if (at === root + service.foreign) throw Object.assign(new Error(), { code: "EACCES" });
    },
  };
  const dataDir = root + (service.dataDir ?? "/data/cairn");
  const plan = planStart({
    environment: { CAIRN_DATA_DIR: dataDir, ...env },
    container,
    command: service.command ?? [],
    mayBeAgent: service.mayBeAgent ?? true,
  });
  if (plan.kind === "agent") {
    const why = existsSync(dataDir) ? null : new Volumes(container).whyNotNew(dataDir);
    return why === null ? "agent" : `stop: ${why.replaceAll(root, "")}`;
  }
  if (plan.kind === "stop") return `stop: ${plan.stops.join("\n").replaceAll(root, "")}`;
  const lines = [...plan.settings].map(
    ([name, { value, origin }]) => `${name}=${value} (${origin})`,
  );
  return [...lines, ...plan.notes].join("\n").replaceAll(root, "");
}

/** Reads `A=1 CFG_B=2` as KAFKA_A and KAFKA_CFG_B. A name after `!` gets no prefix. */
function withVariables(text: string): string {
  const pairs = text.split(" ").map((pair) => /^(.*?)=(.*)$/.exec(pair) ?? []);
  const named = pairs.map(([, name, value]) => [`KAFKA_${name}`.replace("KAFKA_!", ""), value]);
  return outcomeOf({ env: Object.fromEntries(named) });
}

describe("variables", () => {
  test("without any, Kafka's defaults apply and are logged", () => {
    expect(outcomeOf({}).split("\n")).toEqual(
      expect.arrayContaining([
        "kafka-advertised-listeners=PLAINTEXT://localhost:9092 (Kafka's default)",
        "topic-retention-ms=604800000 (Kafka's default)",
        "kafka-auto-create-topics=true (Kafka's default)",
        "allow-everyone=true (Kafka's default)",
        expect.stringMatching(/^data-dir=\/data\/cairn \(no volume is mounted/),
      ]),
    );
  });

  test.each([
    ["LOG_RETENTION_HOURS=3", "topic-retention-ms=10800000 (KAFKA_LOG_RETENTION_HOURS)"],
    ["LOG_RETENTION_HOURS=3 LOG_RETENTION_MS=-1", "topic-retention-ms=unlimited"],
    ["LOG_RETENTION_HOURS=2147483647", "topic-retention-ms=unlimited"],
    ['CFG_NUM_PARTITIONS="4"', "topic-partitions=4 (KAFKA_CFG_NUM_PARTITIONS)"],
    ["MESSAGE_MAX_BYTES=2000000000", "lowered to Cairn's maximum"],
    ["LOG_MESSAGE_TIMESTAMP_DIFFERENCE_MAX_MS=5", "topic-timestamp-behind-ms=5"],
    ["CREATE_TOPICS=a:2:1,b:1:1:compact,delete,c", "topics=a:2,b:1:cleanup=compact,delete,c:1"],
    ["CREATE_TOPICS=a:2:1 LOG_CLEANUP_POLICY=compact", "topics=a:2 "],
    ["MAX_MESSAGE_BYTES=5000000", "topic-message-bytes=5000000 (KAFKA_MAX_MESSAGE_BYTES)"],
    ["LISTENERS=PLAINTEXT://0.0.0.0:5", "kafka-listeners=PLAINTEXT://:5 "],
    ["SECURITY_PROTOCOL=PLAINTEXT", "in Cairn: KAFKA_SECURITY_PROTOCOL"],
    ["GROUP_MAX_SESSION_TIMEOUT_MS=3600000", "not applied: a session may last from 1 s to 30 min"],
    ["NUM_PARTITIONS=2", "advertised-listeners=PLAINTEXT://localhost:9092 "],
    ["ADVERTISED_HOST_NAME=h ADVERTISED_PORT=5", "advertised-listeners=PLAINTEXT://h:5 "],
    ["ADVERTISED_LISTENERS=PLAINTEXT://h:5", "listeners=PLAINTEXT://:5,DEFAULT_PORT://:9092 "],
    ["PORT=tcp://10.0.0.1:9092 SERVICE_HOST=10.0.0.1", "kafka-listeners=PLAINTEXT://:9092 "],
    ["NODE_ID=7 CONTROLLER_QUORUM_VOTERS=7@a:1", "node-name=kafka-7"],
    ["COMPRESSION_TYPE=lz4", "KAFKA_COMPRESSION_TYPE is not applied: set `compression.type`"],
    ["HEAP_OPTS=x ZOOKEEPER_PASSWORD=y", "in Cairn: KAFKA_HEAP_OPTS, KAFKA_ZOOKEEPER_PASSWORD"],
    ["!CAIRN_TOPIC_RETENTION_MS=30d", "topic-retention-ms=30d (CAIRN_TOPIC_RETENTION_MS)"],
    [
      "LISTENERS=PLAINTEXT://:1,Q://:2,CONTROLLER://:3 CONTROLLER_LISTENER_NAMES=q ADVERTISED_LISTENERS=Q://a:2",
      "kafka-listeners=PLAINTEXT://:1 (KAFKA_LISTENERS)",
    ],
  ])("%s gives %s", (variables, line) => {
    expect(withVariables(variables)).toContain(line);
    expect(withVariables(variables)).not.toMatch(/^stop/);
  });

  test.each([
    // Several brokers.
    "CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1",
    "CONTROLLER_QUORUM_VOTERS=2@b:1 NODE_ID=1",
    "CFG_PROCESS_ROLES=broker",
    "BROKER_ID=2 ZOOKEEPER_CONNECT=z",
    "OFFSETS_TOPIC_REPLICATION_FACTOR=3",
    // Security.
    "LISTENERS=SASL_PLAINTEXT://:1",
    "ADVERTISED_LISTENERS=SSL://a:1",
    "LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SASL_SSL",
    "AUTHORIZER_CLASS_NAME=x",
    "ALLOW_EVERYONE_IF_NO_ACL_FOUND=false",
    "CLIENT_USERS=ann",
    "SECURITY_PROTOCOL=SASL_SSL",
    "SSL_KEYSTORE_FILENAME=k",
    "OPTS=-Djava.security.auth.login.config=/x",
    // Two spellings.
    "CFG_NUM_PARTITIONS=2 NUM_PARTITIONS=3",
    "LOG_RETENTION_HOURS=1 CFG_LISTENERS=PLAINTEXT://:1",
    "NUM_PARTITIONS=2 !CAIRN_TOPIC_PARTITIONS=3",
    // What Cairn lacks, and mistakes.
    "DELETE_TOPIC_ENABLE=false",
    "LOG_CLEANER_DELETE_RETENTION_MS=1",
    "!HOSTNAME_COMMAND=route",
    "LOG_RETENTION_HOURS=3h",
    "LISTENERS=CONTROLLER://:1",
    "LISTENERS=INSIDE://:1",
    "ADVERTISED_LISTENERS=PLAINTEXT://$HOST:1",
  ])("%s stops the start, and is named", (variables) => {
    const name = `KAFKA_${variables.split("=")[0]}`.replace("KAFKA_!", "");
    expect(withVariables(variables)).toMatch(new RegExp(`^stop: .*${name}\\b`));
  });

  test.each(["!ALLOW_PLAINTEXT_LISTENER=yes", "ENABLE_KRAFT=yes", "!NODE_ID=1", "CFG_NODE_ID=0"])(
    "%s is of an image that advertises its host name",
    (variables) => {
      expect(withVariables(variables)).toContain("kafka-listeners=PLAINTEXT://:9092 ");
      expect(withVariables(variables)).not.toContain("advertised");
    },
  );

  test.each([
    ["$'\n'", "a:1:1\nb:2:1:compact,delete\n"],
    [" ", "a:1:1 b:2:1:compact,delete"],
    [";|", "a:1:1|;b:2:1:compact,delete;"],
    ["", "a: 1: 1, b:2:1:compact, delete"],
  ])("the separator %j splits %j", (separator, list) => {
    const env = { KAFKA_CREATE_TOPICS: list, KAFKA_CREATE_TOPICS_SEPARATOR: separator };
    expect(outcomeOf({ env })).toContain("topics=a:1,b:2:cleanup=compact,delete (");
  });

  test("the command of an old image stops the start", () => {
    expect(outcomeOf({ command: ["redpanda", "start"] })).toMatch(/^stop: command: .*redpanda/);
  });
});

describe("volumes", () => {
  test.each([
    [["/var/lib/kafka/data", "/data"], {}, "/var/lib/kafka/data"],
    [["/var/lib/kafka"], {}, "/var/lib/kafka"],
    [["/bitnami", "/scripts"], {}, "/bitnami"],
    [["/data", "/scripts"], {}, "/data"],
    [["/kafka", "/disk"], { KAFKA_LOG_DIRS: "/disk/logs" }, "/disk"],
    [["/kafka", "/disk"], { KAFKA_LOGS_DIRS: "/disk/logs" }, "/disk"],
  ])("of %j with %j, the records go to %s", (volumes, env, at) => {
    expect(outcomeOf({ volumes, env })).toContain(`data-dir=${at}/cairn (the volume at ${at})`);
  });

  test("with a directory of the user's, Kafka's is reported as unused", () => {
    const env = { KAFKA_LOG_DIRS: "/disk/logs" };
    expect(outcomeOf({ env, dataDir: "/own" })).toMatch(/log\.dirs .* the records are in \/own/);
    expect(outcomeOf({ env, volumes: ["/disk"] })).not.toContain("log.dirs");
  });

  test("a log stays where it is, and keeps its node's name", () => {
    const outcome = outcomeOf({ volumes: ["/kafka", "/disk"], logs: { "/disk": "kafka" } });
    expect(outcome).toContain("data-dir=/disk/cairn");
    expect(outcome).toContain("node-name=old");
  });

  const env = { KAFKA_BROKER_ID: "1" };
  test.each<[Service, RegExp]>([
    [
      { volumes: ["/bitnami"], files: ["/bitnami/kafka/data/a-0/00000000000000000000.log"] },
      /volumes: \/bitnami has the old broker's data.*moving\.md/,
    ],
    [{ files: ["/var/lib/kafka/data/meta.properties"] }, /volumes: .*docker compose down/],
    [
      { volumes: ["/etc/kafka/server.properties"], files: ["/etc/kafka/server.properties"] },
      /volumes: .*settings or passwords/,
    ],
    [
      { volumes: ["/bitnami"], files: ["/bitnami/kafka/config/server.properties"] },
      /volumes: .*settings or passwords/,
    ],
    [{ volumes: ["/kafka"], foreign: "/kafka" }, /volumes: \/kafka .*user: "\d+:\d+"/],
    [{ env, logs: { "/data": "agent" } }, /volumes: .*command: agent/],
    [{ mayBeAgent: false, logs: { "/data": "agent" } }, /volumes: .*command: agent/],
    [{ volumes: ["/kafka"], logs: { "/kafka": "agent" } }, /CAIRN_DATA_DIR=\/kafka\/cairn/],
    [{ volumes: ["/kafka"], logs: { "/data": "kafka" } }, /volumes: \/kafka is new/],
    [{ volumes: ["/a", "/b"], logs: { "/a": "kafka", "/b": "kafka" } }, /volumes: \/a and \/b/],
    [
      { env: { CAIRN_BOOTSTRAP: "true" }, volumes: ["/kafka"], logs: { "/kafka": "kafka" } },
      /CAIRN_DATA_DIR: .*records are in \/kafka\/cairn/,
    ],
    [
      { env: { CAIRN_BOOTSTRAP: "true" }, volumes: ["/kafka"], logs: { "/kafka": "agent" } },
      /CAIRN_DATA_DIR: .*records are in \/kafka\/cairn/,
    ],
    [
      { env: { CAIRN_BOOTSTRAP: "true" }, volumes: ["/var/lib/kafka/data"] },
      /volumes: .*go with the container.*CAIRN_DATA_DIR=\/var\/lib\/kafka\/data\/cairn/,
    ],
    [{ mayBeAgent: false, env: { CAIRN_CERTS_DIR: "/certs" } }, /CAIRN_CERTS_DIR: /],
  ])("%j stops the start", (service, reason) => {
    expect(outcomeOf(service)).toMatch(new RegExp(`^stop: .*${reason.source}`));
  });

  test.each<Service>([
    { env: { ...env, CAIRN_BOOTSTRAP: "true" }, files: ["/var/lib/kafka/data/meta.properties"] },
    { env: { CAIRN_CONFIG_FILE: "/etc/cairn.yaml" } },
    { logs: { "/data": "agent" } },
    { env: { CAIRN_BOOTSTRAP: "true" }, volumes: ["/data", "/kafka"] },
    {
      env: { CAIRN_BOOTSTRAP: "true" },
      volumes: ["/data/cairn", "/kafka"],
      dataDir: "/data/cairn/log",
    },
    { env: { CAIRN_BOOTSTRAP: "true" }, volumes: ["/kafka"], dataDir: "/kafka/cairn" },
    { env: { CAIRN_BOOTSTRAP: "true" }, volumes: ["/old"], logs: { "/old": "agent" } },
  ])("%j runs an agent, as before", (service) => {
    expect(outcomeOf(service)).toBe("agent");
  });

  test("the kernel's list tells named volumes from unnamed ones", () => {
    const line = (source: string, at: string) => `1 2 8:1 ${source} ${at} rw - ext4 /dev/sda rw\n`;
    const mountinfo =
      line("/", "/") +
      line("/docker/containers/x/hosts", "/etc/hosts") +
      line(`/docker/volumes/${"0f".repeat(32)}/_data`, "/data") +
      line("/docker/volumes/shop_kafka/_data", "/my\\040disk");
    expect(parseMounts(mountinfo)).toEqual([
      { at: "/data", isAnonymous: true },
      { at: "/my disk", isAnonymous: false },
    ]);
  });
});

test("commands find the agent that their environment describes", () => {
  const flagsIn = (env: object, typed = {}) =>
    localAgentFlags(typed, { CAIRN_DATA_DIR: "/data/cairn", ...env });
  expect(localAgentFlags({}, {})).toBeNull();
  expect(flagsIn({ CAIRN_CONFIG_FILE: "a.yaml" })).toBeNull();
  expect(flagsIn({ CAIRN_BIND_ADDR: "::" })).toEqual({ addr: "127.0.0.1:8400", plaintext: true });
  const secured = { CAIRN_PEERS: "a=a:1,b=b:2", CAIRN_CERTS_DIR: "/certs" };
  expect(flagsIn(secured)).toEqual({ addr: "a:1,b:2", certsDir: "/certs" });
  expect(flagsIn(secured, { certsDir: "mine" })).toEqual({ addr: "a:1,b:2" });
});

test("a misspelled variable stops the start, because it may be meant to keep records", () => {
  const env = { KAFKA_LOG_RETENTON_HOURS: "-1", KAFKA_CFG_LOG_RETENTION_HOUR: "1000" };
  expect(outcomeOf({ env })).toMatch(
    /mean KAFKA_LOG_RETENTION_HOURS.*mean KAFKA_CFG_LOG_RETENTION_HOURS/s,
  );
});
