// The variables of Kafka's images, and what each means to Cairn. This table drives the translation of
// `cairn kafka-start`, the warning of `cairn agent`, and the reference. A key is a name without
// `KAFKA_` or Bitnami's `KAFKA_CFG_`.

import { editDistance } from "../../core/base/edit-distance.ts";
import { SESSION_MS_MAX, SESSION_MS_MIN } from "../../core/entries/groups.ts";
import { isKubernetesVariable } from "../config/kubernetes-variables.ts";
import type { SettingName } from "../config/settings.ts";

export interface Variable {
  /** As it stands in the Compose file. */
  readonly name: string;
  readonly value: string;
}

export interface Applied {
  readonly key: string;
  readonly setting: SettingName;
  /** The value is a number of this many of the setting's units. Absent: it is not a number. */
  readonly unit?: number;
}

const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000];

/** Each gives one setting its value. Of two rows for one setting the first wins, as in Kafka. */
export const VALUES: readonly Applied[] = [
  { key: "AUTO_CREATE_TOPICS_ENABLE", setting: "kafka-auto-create-topics" },
  { key: "NUM_PARTITIONS", setting: "topic-partitions", unit: 1 },
  { key: "LOG_RETENTION_MS", setting: "topic-retention-ms", unit: 1 },
  { key: "LOG_RETENTION_MINUTES", setting: "topic-retention-ms", unit: MINUTE_MS },
  { key: "LOG_RETENTION_HOURS", setting: "topic-retention-ms", unit: HOUR_MS },
  { key: "LOG_RETENTION_BYTES", setting: "topic-retention-bytes", unit: 1 },
  { key: "LOG_CLEANUP_POLICY", setting: "topic-cleanup" },
  { key: "MESSAGE_MAX_BYTES", setting: "topic-message-bytes", unit: 1 },
  { key: "MAX_MESSAGE_BYTES", setting: "topic-message-bytes", unit: 1 },
  { key: "LOG_MESSAGE_TIMESTAMP_TYPE", setting: "topic-timestamp-type" },
  { key: "LOG_MESSAGE_TIMESTAMP_AFTER_MAX_MS", setting: "topic-timestamp-ahead-ms", unit: 1 },
  { key: "LOG_MESSAGE_TIMESTAMP_BEFORE_MAX_MS", setting: "topic-timestamp-behind-ms", unit: 1 },
  { key: "LOG_MESSAGE_TIMESTAMP_DIFFERENCE_MAX_MS", setting: "topic-timestamp-ahead-ms", unit: 1 },
  { key: "LOG_MESSAGE_TIMESTAMP_DIFFERENCE_MAX_MS", setting: "topic-timestamp-behind-ms", unit: 1 },
  { key: "OFFSETS_RETENTION_MINUTES", setting: "offsets-expiry-ms", unit: MINUTE_MS },
  { key: "PRODUCER_ID_EXPIRATION_MS", setting: "producer-expiry-ms", unit: 1 },
  { key: "TRANSACTION_MAX_TIMEOUT_MS", setting: "transaction-timeout-max-ms", unit: 1 },
  { key: "TRANSACTIONAL_ID_EXPIRATION_MS", setting: "transactional-id-expiry-ms", unit: 1 },
];

/** Several of these together give a setting. */
const COMBINED: readonly Applied[] = [
  { key: "LISTENERS", setting: "kafka-listeners" },
  { key: "PORT", setting: "kafka-listeners" },
  { key: "CONTROLLER_LISTENER_NAMES", setting: "kafka-listeners" },
  { key: "ADVERTISED_LISTENERS", setting: "kafka-advertised-listeners" },
  { key: "ADVERTISED_HOST_NAME", setting: "kafka-advertised-listeners" },
  { key: "ADVERTISED_PORT", setting: "kafka-advertised-listeners" },
  { key: "LISTENER_SECURITY_PROTOCOL_MAP", setting: "kafka-listener-security-protocol-map" },
  { key: "NODE_ID", setting: "node-name" },
  { key: "BROKER_ID", setting: "node-name" },
  { key: "CREATE_TOPICS", setting: "topics" },
  { key: "LOG_DIRS", setting: "data-dir" },
  { key: "LOG_DIR", setting: "data-dir" },
  { key: "LOGS_DIRS", setting: "data-dir" },
];

export const APPLIED: readonly Applied[] = [...COMBINED, ...VALUES];

/** Cairn always acts as with these values. */
export const FIXED: Readonly<Record<string, string>> = {
  DELETE_TOPIC_ENABLE: "true",
  LOG_CLEANER_ENABLE: "true",
  ALLOW_EVERYONE_IF_NO_ACL_FOUND: "true",
  SECURITY_INTER_BROKER_PROTOCOL: "PLAINTEXT",
  SECURITY_PROTOCOL: "PLAINTEXT",
  SSL_CLIENT_AUTH: "none",
};

const SESSIONS = `a session may last from ${SESSION_MS_MIN / 1000} s to ${SESSION_MS_MAX / MINUTE_MS} minutes`;

/** These have a meaning that Cairn lacks, but no record depends on it. Each says what holds instead. */
export const UNAPPLIED: Readonly<Record<string, string>> = {
  COMPRESSION_TYPE: "set `compression.type` on each topic, where it applies to cold records",
  GROUP_MIN_SESSION_TIMEOUT_MS: SESSIONS,
  GROUP_MAX_SESSION_TIMEOUT_MS: SESSIONS,
};

export const SETUPS_PAGE = "docs/build/kafka.md#set-ups-that-need-more";
export const SECURITY_DROPPED: string = `kafka-start has no security, so the broker would be open to all; delete it to accept that, or see ${SETUPS_PAGE}`;

interface Family {
  /** For the reference. */
  readonly about: string;
  readonly keys: RegExp;
  /** Why such a variable stops the start; null if it has no meaning. */
  readonly refusal: string | null;
}

/** For all other keys, the first match counts. A key without a match has no meaning. */
export const FAMILIES: readonly Family[] = [
  {
    about: "ZooKeeper, the JVM, JMX, logging, and the intervals of Kafka's own tasks",
    keys: /^(ZOOKEEPER_|JMX_|LOG4J_|JVM_|METADATA_|CONFLUENT_(METRICS|SUPPORT|LICENSE|BALANCER)_)|_CHECK_INTERVALS?_MS$|_CLEANUP_INTERVAL_MS$/,
    refusal: null,
  },
  {
    about: "SASL, TLS, users and ACLs",
    keys: /SASL|SSL|TLS|JAAS|AUTH|(^|_)ACLS?(_|$)|ALLOW_EVERYONE|PRINCIPAL|PASSWORD|_USERS?$|KERBEROS|SECURITY|CERTIFICATE|(KEY|TRUST)STORE/,
    refusal: SECURITY_DROPPED,
  },
  {
    about: "other names about retention, compaction, timestamps, quotas, plug-ins or listeners",
    keys: /RETENTION|CLEANUP|COMPACTION_LAG|TIMESTAMP|QUOTA|POLICY|REMOTE_LOG|INTERCEPTOR|LISTENERS(_FILE)?$|^LISTENER_NAME_/,
    refusal: "Cairn has no such setting; delete it to accept that",
  },
];

/** Debezium's image reads these without a prefix. */
const BARE =
  /^(CREATE_TOPICS|NODE_ID|NODE_ROLE|BROKER_ID|ZOOKEEPER_CONNECT|ADVERTISED_(HOST_NAME|PORT))$/;

/** Null if Kafka's images do not read this name. */
export function keyOf(name: string): string | null {
  return /^KAFKA_(?:CFG_)?(.+)$/.exec(name)?.[1] ?? (BARE.test(name) ? name : null);
}

/** The variables that have a value, without those in which Kubernetes describes a Service. */
export function variablesIn(environment: NodeJS.ProcessEnv): Variable[] {
  return Object.entries(environment).flatMap(([name, typed = ""]) => {
    // In a list of NAME="VALUE", Compose keeps the quotes.
    const value = typed.trim().replace(/^(["'])(.*)\1$/s, "$2");
    return value === "" || isKubernetesVariable(name, value) ? [] : { name, value };
  });
}

/** Clients have variables with these names too. */
const SHARED = ["KAFKA_PORT", "KAFKA_MAX_MESSAGE_BYTES"];

/** The names that only a broker reads. */
export function brokerVariablesIn(environment: NodeJS.ProcessEnv): string[] {
  const isOfBroker = (name: string): boolean => {
    if (name.startsWith("KAFKA_CFG_") || name === "KAFKA_AUTHORIZER_CLASS_NAME") return true;
    return !SHARED.includes(name) && APPLIED.some(({ key }) => name === `KAFKA_${key}`);
  };
  return variablesIn(environment)
    .map(({ name }) => name)
    .filter(isOfBroker);
}

/** Whether a variable shows that the old image was Bitnami's or Debezium's, or used ZooKeeper. */
export function advertisesHostName(environment: NodeJS.ProcessEnv): boolean {
  const telling =
    /^(KAFKA_CFG_|KAFKA_ENABLE_KRAFT$|KAFKA_KRAFT_CLUSTER_ID$|ALLOW_PLAINTEXT_LISTENER$|BITNAMI_)|ZOOKEEPER/;
  return variablesIn(environment).some(({ name }) => telling.test(name) || BARE.test(name));
}

/** The listeners that Kafka keeps for its controller. They serve no client. */
export function controllersIn(environment: NodeJS.ProcessEnv): string[] {
  const lists = variablesIn(environment).filter(
    ({ name }) => keyOf(name) === "CONTROLLER_LISTENER_NAMES",
  );
  return ["CONTROLLER", ...lists.flatMap(({ value }) => itemsOf(value.toUpperCase()))];
}

/** The setting that was meant by a name such as CAIRN_KAFKA_NUM_PARTITIONS; null if there is none. */
export function settingMeantBy(name: string): SettingName | null {
  const meant = keyOf(name.replace(/^CAIRN_(KAFKA_)?/, "KAFKA_"));
  return APPLIED.find(({ key }) => key === meant)?.setting ?? null;
}

/** The key of which an unknown one looks like a misspelling. Short keys resemble too many others. */
export function keyMeantBy(unknown: string): string | null {
  const keys = [...VALUES.map(({ key }) => key), "ADVERTISED_LISTENERS"];
  return keys.find((key) => editDistance(unknown, key) <= 2) ?? null;
}

export function itemsOf(list = ""): string[] {
  return list
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
}
