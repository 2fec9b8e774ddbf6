// Turns the variables of a Kafka container into Cairn's settings. It does no I/O. Each variable is
// applied, is logged as having no meaning, or stops the start.

import { MESSAGE_BYTES_MAX } from "../../core/entries/topics.ts";
import { environmentName, type SettingName } from "../config/settings.ts";
import { translateListeners } from "./listeners.ts";
import { KAFKAS_DEFAULT, Translation } from "./translation.ts";
import {
  type Applied,
  FAMILIES,
  FIXED,
  itemsOf,
  keyMeantBy,
  SECURITY_DROPPED,
  SETUPS_PAGE,
  UNAPPLIED,
  VALUES,
  variablesIn,
} from "./variables.ts";

const WEEK_MS = 7 * 86_400_000;
/** Kafka's users write "for ever" as -1 or as a huge number. This many ms are 4,000 years. */
const HUGE = 2 ** 47;

/** Where Cairn's own default differs. Kafka before 4 has no bound on times. */
const DEFAULTS: readonly (readonly [SettingName, string | number])[] = [
  ["kafka-auto-create-topics", "true"],
  ["topic-retention-ms", WEEK_MS],
  ["topic-timestamp-ahead-ms", "unlimited"],
];

/** wurstmeister's image runs these. */
const SCRIPTS = /^(CUSTOM_INIT_SCRIPT|(HOSTNAME|PORT|BROKER_ID|RACK)_COMMAND)$/;
const JAVA_OPTIONS = /^(KAFKA_OPTS|EXTRA_ARGS|JAVA_TOOL_OPTIONS)$/;
const SEVERAL =
  "this looks like one of several brokers, and each would become a cluster of its own";

export interface KafkaSetup extends Pick<Translation, "settings" | "stops" | "notes"> {
  /** Where Kafka kept its records; empty for the image's default. */
  readonly logDirs: readonly string[];
}

export function translate(environment: NodeJS.ProcessEnv): KafkaSetup {
  const translation = new Translation(environment);
  const { settings, stops, notes } = translation;
  for (const { name, value } of variablesIn(environment)) {
    if (SCRIPTS.test(name))
      stops.push(
        `${name}: Cairn runs no scripts; delete it, and write what it computes as a value`,
      );
    if (JAVA_OPTIONS.test(name) && /java\.security\.auth|jaas|sasl/i.test(value))
      stops.push(`${name}: ${SECURITY_DROPPED}`);
  }
  translateIdentity(translation);
  translateListeners(translation, environment);
  for (const row of VALUES) translateValue(translation, row);
  for (const [setting, value] of DEFAULTS)
    if (!settings.has(setting)) translation.set(setting, value, KAFKAS_DEFAULT);
  translateTopics(translation);
  noteUnapplied(translation);
  translation.set("allow-everyone", true, KAFKAS_DEFAULT);
  const logDirs = itemsOf(
    ["LOG_DIRS", "LOGS_DIRS", "LOG_DIR"].map((key) => translation.read(key)).find(Boolean),
  );
  judgeUnread(translation);
  applyOwnVariables(translation, environment);
  return { settings, stops, notes, logDirs };
}

/** Stops unless this is the only broker. The number in the node's name becomes its broker id. */
function translateIdentity(translation: Translation): void {
  const id = translation.read("NODE_ID") ?? translation.read("BROKER_ID") ?? "";
  translation.read("BROKER_ID");
  const origin = translation.originOf("NODE_ID", "BROKER_ID");
  translation.set("node-name", `kafka-${/^\d{1,6}$/.test(id) ? id : 1}`, origin);

  const remedy = `keep one service, or see ${SETUPS_PAGE}`;
  const voterKeys = ["CONTROLLER_QUORUM_VOTERS", "CONTROLLER_QUORUM_BOOTSTRAP_SERVERS"];
  const roleKeys = ["PROCESS_ROLES", "NODE_ROLE"];
  const isKraft = [...voterKeys, ...roleKeys].some((key) => translation.peek(key) !== undefined);
  for (const key of voterKeys) {
    const voters = itemsOf(translation.read(key));
    const [, voterId = id] = /^(\d+)@/.exec(voters[0] ?? "") ?? [];
    if (voters.length > 1 || (id !== "" && voterId !== id))
      translation.stop(key, `${SEVERAL}; ${remedy}`);
  }
  for (const key of roleKeys) {
    const roles = translation.read(key) ?? "combined";
    if (roles !== "combined" && itemsOf(roles).length < 2)
      translation.stop(key, `${SEVERAL}; ${remedy}`);
  }
  // With ZooKeeper, no variable lists the other brokers.
  const hints = ["BROKER_ID", "DEFAULT_REPLICATION_FACTOR", "OFFSETS_TOPIC_REPLICATION_FACTOR"];
  for (const key of isKraft ? [] : hints)
    if (Number(translation.peek(key)) > 1)
      translation.stop(key, `${SEVERAL}; if it is the only one, set this to 1`);
}

function translateValue(translation: Translation, { key, setting, unit }: Applied): void {
  const text = translation.read(key);
  const origin = translation.originOf(key);
  if (text === undefined) return;
  const earlier = translation.settings.get(setting);
  if (earlier !== undefined) translation.notes.push(`${origin} gives way to ${earlier.origin}`);
  else if (unit === undefined) translation.set(setting, text, origin);
  else if (!/^-?\d+$/.test(text)) translation.stop(key, `expected a whole number, got ${text}`);
  else if (setting === "topic-message-bytes") {
    if (Number(text) > MESSAGE_BYTES_MAX)
      translation.notes.push(`${origin} is lowered to Cairn's maximum, 100 MiB`);
    translation.set(setting, Math.min(Number(text), MESSAGE_BYTES_MAX), origin);
  } else {
    const value = Number(text) * unit;
    translation.set(setting, value < 0 || value > HUGE ? "unlimited" : value, origin);
  }
  if (
    earlier === undefined &&
    mayHaveBeenIgnored(translation, origin) &&
    deletes(setting, text, unit)
  )
    translation.stop(
      key,
      "it deletes records, and the old image may have ignored it: give it the prefix of the listeners' variables, or delete it",
    );
}

/** Bitnami's image reads KAFKA_CFG_X, and the others read KAFKA_X. The listeners show which one it was. */
function mayHaveBeenIgnored({ names }: Translation, name: string): boolean {
  const isBitnami = (each: string): boolean => each.startsWith("KAFKA_CFG_");
  const listeners = names.filter((each) => each.endsWith("LISTENERS"));
  return listeners.length > 0 && listeners.some(isBitnami) !== isBitnami(name);
}

/** Whether the value deletes records that Kafka's default keeps. */
function deletes(setting: SettingName, text: string, unit = 1): boolean {
  const value = Number(text) * unit;
  if (setting === "topic-retention-ms") return value >= 0 && value < WEEK_MS;
  if (setting === "topic-retention-bytes") return value >= 0;
  return setting === "topic-cleanup" && text.includes("compact");
}

/** The items are NAME:PARTITIONS:REPLICAS[:CLEANUP]. */
function translateTopics(translation: Translation): void {
  const list = translation.read("CREATE_TOPICS") ?? "";
  const separators = translation.read("CREATE_TOPICS_SEPARATOR") ?? ",";
  const topics = splitTopics(list, separators).flatMap((item) => {
    const [name, partitions = "1", , cleanup] = item.split(":");
    return name ? `${name}:${partitions}${cleanup ? `:cleanup=${cleanup}` : ""}` : [];
  });
  if (topics.length > 0)
    translation.set("topics", topics.join(), translation.originOf("CREATE_TOPICS"));
}

/** wurstmeister's image splits as the shell does, at each of these characters. No name has white space. */
function splitTopics(list: string, separators: string): string[] {
  const spaced = [...list.replace(/ *: */g, ":")].map((letter) =>
    separators.includes(letter) ? " " : letter,
  );
  // A comma may also stand within a cleanup policy.
  const joined = spaced.join("").replace(/:(compact|delete),? +(compact|delete)(?!\S)/g, ":$1,$2");
  return joined.split(/\s+/);
}

function noteUnapplied(translation: Translation): void {
  for (const [key, instead] of Object.entries(UNAPPLIED)) {
    const value = translation.read(key);
    // Cairn does what this compression type says.
    if (value === undefined || value === "producer") continue;
    translation.notes.push(`${translation.originOf(key)} is not applied: ${instead}`);
  }
}

function judgeUnread(translation: Translation): void {
  const meaningless: string[] = [];
  for (const [key, { name, value }] of translation.unread) {
    const fixed = Object.hasOwn(FIXED, key) ? FIXED[key] : undefined;
    const otherwise = fixed && `Cairn always acts as with ${fixed}; delete it to accept that`;
    const refusal = FAMILIES.find(({ keys }) => keys.test(key))?.refusal ?? otherwise;
    const meant = keyMeantBy(key);
    if (meant !== null)
      translation.stop(key, `Kafka has no such setting; did you mean ${name.replace(key, meant)}?`);
    else if (refusal === undefined || value.toLowerCase() === fixed?.toLowerCase())
      meaningless.push(name);
    else translation.stop(key, refusal);
  }
  if (meaningless.length > 0)
    translation.notes.push(`these have no meaning in Cairn: ${meaningless.sort().join(", ")}`);
}

/** One of Cairn's own variables replaces a default, but it must not compete with one of Kafka's. */
function applyOwnVariables(translation: Translation, environment: NodeJS.ProcessEnv): void {
  for (const [setting, { origin }] of translation.settings) {
    const name = environmentName(setting);
    const value = environment[name];
    if (value === undefined || value === "") continue;
    if (origin === KAFKAS_DEFAULT || setting === "node-name") translation.set(setting, value, name);
    else translation.stops.push(`${origin}: ${name} sets the same; delete one of them`);
  }
}
