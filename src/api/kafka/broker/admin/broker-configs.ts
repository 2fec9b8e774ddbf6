// The configuration of brokers. The settings of the cluster that have a name in Kafka can be changed,
// always for all brokers. The other names are read-only, and are those that tools look for.

import { isFault } from "../../../../core/base/faults.ts";
import {
  CLUSTER_SETTING_NAMES,
  CLUSTER_SETTINGS,
  type ClusterSettingName,
  parseSetting,
} from "../../../../core/entries/cluster-settings.ts";
import { UNLIMITED } from "../../../../core/entries/topics.ts";
import { clusterNeed } from "../../../service/access.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { brokerIdsOf, type Cluster } from "../cluster.ts";
import { type KafkaFault, OK, type Result, refused, resultOf } from "../errors.ts";
import type { KafkaCall } from "../handler.ts";
import {
  type ConfigValues,
  type Defaults,
  type DescribedConfig,
  SOURCE,
  TYPE,
} from "./topic-configs.ts";

const BY_KAFKA_NAME: ReadonlyMap<string, ClusterSettingName> = new Map(
  CLUSTER_SETTING_NAMES.flatMap((name) => {
    const { kafka } = CLUSTER_SETTINGS[name];
    return kafka === undefined ? [] : [[kafka, name]];
  }),
);

function settingOf(
  name: ClusterSettingName,
  { service }: KafkaCall,
): Omit<DescribedConfig, "name"> {
  const {
    standard,
    high,
    help,
    words,
    kafkaUnit = 1,
    kafkaUnlimited = "-1",
  } = CLUSTER_SETTINGS[name];
  const set = service.settings.known[name] ?? null;
  let value = set ?? standard;
  if (name === "topic-message-bytes") value ||= service.limits.kafkaBytesMax(undefined);
  const wordType = words?.some((word) => word.includes(",")) ? TYPE.list : TYPE.string;
  const number = value === UNLIMITED ? kafkaUnlimited : `${Math.ceil(value / kafkaUnit)}`;
  return {
    value: words?.[value] ?? number,
    configType: words ? wordType : high > 0x7fff_ffff ? TYPE.long : TYPE.int,
    configSource: set === null ? SOURCE.default : SOURCE.cluster,
    readOnly: false,
    documentation: `The cluster's setting ${name}: ${help}.`,
  };
}

/** The defaults that depend on the cluster, for a topic that offloads or for another one. */
export function defaultsOf(call: KafkaCall, isOffloading = false): Defaults {
  const members = call.service.status()?.members ?? [];
  const voters = members.filter(({ standing }) => standing === "voter").length;
  return {
    "retention.ms": settingOf("topic-retention-ms", call),
    "retention.bytes": settingOf("topic-retention-bytes", call),
    "max.message.bytes": settingOf("topic-message-bytes", call),
    "cleanup.policy": settingOf("topic-cleanup", call),
    "message.timestamp.type": settingOf("topic-timestamp-type", call),
    "message.timestamp.after.max.ms": settingOf("topic-timestamp-ahead-ms", call),
    "message.timestamp.before.max.ms": settingOf("topic-timestamp-behind-ms", call),
    "min.insync.replicas": { value: `${(voters >> 1) + 1}`, configSource: SOURCE.default },
    ...(isOffloading && {
      "remote.storage.enable": { value: "true", configSource: SOURCE.cluster },
      "local.retention.ms": settingOf("topic-local-retention-ms", call),
      "local.retention.bytes": settingOf("topic-local-retention-bytes", call),
    }),
  };
}

/** The empty id stands for all brokers. */
function refusalOfId(id: string, { replicas }: Cluster): KafkaFault | null {
  const isKnown = id === "" || replicas.some((known) => `${known}` === id);
  return isKnown ? null : refused(ERROR.invalidRequest, `no broker has the id ${id}`);
}

export function brokerConfigsOf(
  id: string,
  cluster: Cluster,
  call: KafkaCall,
): DescribedConfig[] | KafkaFault {
  const settings = [...BY_KAFKA_NAME].map(([name, own]) => ({ name, ...settingOf(own, call) }));
  if (id === "") return settings.filter(({ configSource }) => configSource === SOURCE.cluster);
  const fixed = readOnly([
    ["auto.create.topics.enable", TYPE.boolean, call.createsTopics],
    ["broker.id", TYPE.int, id],
    ["default.replication.factor", TYPE.int, cluster.replicas.length],
    ["delete.topic.enable", TYPE.boolean, true],
    ["min.insync.replicas", TYPE.int, defaultsOf(call)["min.insync.replicas"]?.value],
    ["node.id", TYPE.int, id],
    ["remote.log.storage.system.enable", TYPE.boolean, call.service.offload.hasStore],
    ...listenersOf(id, call).map(([name, value]) => [name, TYPE.string, value] as const),
  ]);
  return refusalOfId(id, cluster) ?? [...fixed, ...settings];
}

/** A broker knows only its own listeners. Clients ask the broker that they want described. */
function listenersOf(id: string, { service, listenerConfig = {} }: KafkaCall): [string, string][] {
  const { name = "", members = [] } = service.status() ?? {};
  const own = brokerIdsOf(members.map((member) => member.id)).get(name);
  return `${own}` === id ? Object.entries(listenerConfig) : [];
}

/** All groups have the broker's values. */
export function groupConfigsOf({ sessionMs }: KafkaCall): DescribedConfig[] {
  return readOnly([["consumer.session.timeout.ms", TYPE.int, sessionMs]]);
}

function readOnly(rows: readonly (readonly [string, number, unknown])[]): DescribedConfig[] {
  return rows.map(([name, configType, value]) => ({
    name,
    value: `${value}`,
    configType,
    configSource: SOURCE.broker,
    readOnly: true,
    documentation: "This follows from the agent's settings and from the cluster's members.",
  }));
}

export async function alterBroker(
  id: string,
  values: ConfigValues,
  cluster: Cluster,
  call: KafkaCall,
  validateOnly: boolean,
): Promise<Result> {
  const unknown = refusalOfId(id, cluster);
  if (unknown !== null) return unknown;
  const changes: Record<string, number | null> = {};
  for (const { name, value: text } of values) {
    const own = BY_KAFKA_NAME.get(name);
    if (own === undefined) {
      const known = [...BY_KAFKA_NAME.keys()].join(", ");
      return refused(ERROR.invalidRequest, `${name} cannot be changed; these can: ${known}`);
    }
    const { kafkaUnit = 1 } = CLUSTER_SETTINGS[own];
    const given = kafkaUnit > 1 && /^\d+$/.test(text ?? "") ? Number(text) * kafkaUnit : text;
    const value = given === null ? null : parseSetting(own, given);
    if (typeof value === "string") return refused(ERROR.invalidConfig, `${name}: ${value}`);
    changes[own] = value;
  }
  if (validateOnly) return OK;
  const denied = call.service.access.refusalOfAct(call.caller, clusterNeed("alter-configs"));
  if (denied !== null) return resultOf("admin", denied);
  const answer = await call.service.settings.change(call.caller, changes, { mayForward: true });
  return isFault(answer) ? resultOf("admin", answer) : OK;
}
