// Decides how `cairn kafka-start` starts: with which settings and in which folder, as a plain agent, or
// not at all. It reads the environment and the volumes, and writes nothing.

import { isEmptyDirectory } from "../../backup/offline/new-directory.ts";
import { CLUSTER_SETTING_NAMES } from "../../core/entries/cluster-settings.ts";
import { defaultDataDir, identityOfLog } from "../config/data-dir.ts";
import { environmentName, SETTINGS, type SettingName } from "../config/settings.ts";
import { isMarked, markFileIn } from "./mark.ts";
import { type KafkaSetup, translate } from "./translate.ts";
import { brokerVariablesIn, SETUPS_PAGE } from "./variables.ts";
import { type Choice, type Container, isDefaultOf, Volumes } from "./volumes.ts";

/** These go with Kafka's variables. Every other setting is for a node that `cairn agent` runs. */
const COMPATIBLE: ReadonlySet<SettingName> = new Set([
  ...CLUSTER_SETTING_NAMES,
  ...(["data-dir", "node-name", "rpc-port", "metrics-addr", "rest-addr", "log-level"] as const),
  ...(["memory-bytes", "limits", "record-bytes-max", "segment-bytes", "stop-timeout-ms"] as const),
  ...(["topics", "kafka-auto-create-topics", "index", "direct-writes"] as const),
]);

export interface StartContext {
  readonly environment: NodeJS.ProcessEnv;
  /** Null outside the image, where the machine's mounts say nothing about this program. */
  readonly container: Container | null;
  /** The service's `command:`, if it was meant for the old image. */
  readonly command: readonly string[];
  /** Cairn's own settings, or a log of `cairn agent`, make it run that instead. */
  readonly mayBeAgent: boolean;
}

export type StartPlan =
  | { readonly kind: "agent" }
  | { readonly kind: "stop"; readonly stops: readonly string[] }
  | ({ readonly kind: "kafka" } & Pick<KafkaSetup, "settings" | "notes">);

export function planStart({
  environment,
  container,
  command,
  mayBeAgent,
}: StartContext): StartPlan {
  const volumes = container && new Volumes(container);
  const given = environment["CAIRN_DATA_DIR"] || defaultDataDir();
  const own = [...SETTINGS.keys()]
    .filter((name) => !COMPATIBLE.has(name))
    .map(environmentName)
    .filter((name) => environment[name]);
  const isPlain = isOfAgent(given) && brokerVariablesIn(environment).length === 0;
  if (mayBeAgent && (own.length > 0 || isPlain)) return { kind: "agent" };

  const { settings, stops, notes, logDirs } = translate(environment);
  if (command.length > 0)
    stops.unshift(
      `command: Cairn cannot run ${command[0]}; replace it with variables such as KAFKA_LISTENERS and KAFKA_ADVERTISED_LISTENERS, see ${SETUPS_PAGE}`,
    );
  for (const name of own)
    stops.push(`${name}: is a setting of \`cairn agent\`; delete it, or run that instead`);
  volumes?.checkLeftovers();
  const isChosen = container !== null && isDefaultOf(container, given);
  const named: Choice = {
    dataDir: given,
    origin: environment["CAIRN_DATA_DIR"] ? "CAIRN_DATA_DIR" : "Cairn's default",
  };
  const { dataDir, origin } = (isChosen && volumes?.choose(logDirs)) || named;
  stops.push(...(volumes?.stops ?? []));
  // A folder that this user cannot read would pass for an agent's.
  if (!volumes?.stops.length && isOfAgent(dataDir))
    stops.push(
      `volumes: ${dataDir} has files that kafka-start did not write, and Kafka's defaults would delete old records and admit everyone. For a log of Cairn, set command: agent and CAIRN_DATA_DIR=${dataDir}. If it was restored from kafka-start's, create the empty file ${markFileIn(dataDir)}`,
    );
  if (stops.length > 0) return { kind: "stop", stops };

  settings.set("data-dir", { value: dataDir, origin });
  if (logDirs.length > 0 && !isChosen)
    notes.push(`Kafka's log.dirs only selects a container's volume; the records are in ${dataDir}`);
  const name = identityOfLog(dataDir)?.nodeName;
  if (name !== undefined && name !== settings.get("node-name")?.value)
    settings.set("node-name", { value: name, origin: "as in data-dir" });
  return { kind: "kafka", settings, notes };
}

function isOfAgent(dataDir: string): boolean {
  return !isEmptyDirectory(dataDir) && !isMarked(dataDir);
}
