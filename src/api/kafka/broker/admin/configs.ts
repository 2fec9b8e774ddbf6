// DescribeConfigs, AlterConfigs and IncrementalAlterConfigs. topic-configs.ts and broker-configs.ts
// have the names and their meaning.

import { isFault } from "../../../../core/base/faults.ts";
import { newSettingsIn } from "../../../../core/entries/cluster-settings.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../../../core/entries/topics.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import type { Item, RequestOf } from "../../protocol/schema.ts";
import {
  AlterConfigs,
  DescribeConfigs,
  IncrementalAlterConfigs,
} from "../../protocol/topic-apis.ts";
import { LazyList } from "../../protocol/wire.ts";
import type { TopicCatalogue } from "../cluster.ts";
import { type KafkaFault, type Result, refused } from "../errors.ts";
import type { ApiHandler, KafkaCall, Reply } from "../handler.ts";
import { type Denial, denialOfCluster, denialOfTopic, forEach } from "../rights.ts";
import { alterBroker, brokerConfigsOf, defaultsOf, groupConfigsOf } from "./broker-configs.ts";
import {
  REPEATED,
  refusalOfName,
  resultsOf,
  serveWithTopics,
  topicToChange,
  unknownTopic,
} from "./results.ts";
import { changeSettings } from "./topic-changes.ts";
import {
  type ConfigValues,
  type DescribedConfig,
  settingsOf,
  TOPIC_CONFIGS,
  TYPE,
  topicConfigsOf,
} from "./topic-configs.ts";

const [TOPIC, BROKER, GROUP] = [2, 4, 32];
const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3];

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

type Alteration = Item<RequestOf<typeof IncrementalAlterConfigs>["resources"]>;

export const CONFIG_HANDLERS: readonly ApiHandler[] = [
  serveWithTopics(
    DescribeConfigs,
    forEach(["resources", "results"], denialOfReading, refusalOf),
    namesIn,
    describeConfigs,
  ),
  serveWithTopics(
    IncrementalAlterConfigs,
    forEach(["resources", "responses"], denialOfChange, refusalOf),
    namesIn,
    alterConfigs,
  ),
  // The older API replaces the whole configuration of a topic.
  serveWithTopics(
    AlterConfigs,
    forEach(["resources", "responses"], denialOfChange, refusalOf),
    namesIn,
    async ({ resources: given, validateOnly }, known, call) => {
      const resources = await call.service.slices.map(given, ({ configs, ...resource }) => {
        return {
          ...resource,
          configs: configs.map((config) => ({ ...config, configOperation: SET })),
        };
      });
      const resets = [...TOPIC_CONFIGS.keys()].map((name) => ({ name, value: null }));
      return alterConfigs({ resources, validateOnly }, known, call, resets);
    },
  ),
];

function denialOfReading({ resourceType, resourceName }: Resource, call: KafkaCall): Denial {
  return resourceType === TOPIC
    ? denialOfTopic(call, resourceName, "describe-configs")
    : denialOfCluster(call, "describe-configs");
}

function denialOfChange({ resourceType, resourceName }: Resource, call: KafkaCall): Denial {
  return resourceType === TOPIC
    ? denialOfTopic(call, resourceName, "alter-configs")
    : denialOfCluster(call, "alter-configs");
}

function refusalOf({ resourceType, resourceName }: Resource, denied: Result): Resource & Result {
  return { resourceType, resourceName, ...denied };
}

function namesIn({ resources }: { readonly resources: readonly Resource[] }): string[] {
  return resources.map(({ resourceName }) => resourceName);
}

async function describeConfigs(
  { resources, includeSynonyms, includeDocumentation }: RequestOf<typeof DescribeConfigs>,
  known: TopicCatalogue,
  call: KafkaCall,
): Promise<Reply<typeof DescribeConfigs>> {
  const [plain, offloading] = [defaultsOf(call), defaultsOf(call, true)];
  const describe = ({
    resourceType,
    resourceName: name,
  }: Resource): (() => DescribedConfig[]) | KafkaFault => {
    if (resourceType === BROKER) {
      const configs = brokerConfigsOf(name, known.cluster, call);
      return isFault(configs) ? configs : () => configs;
    }
    if (resourceType === GROUP) return () => groupConfigsOf(call);
    if (resourceType !== TOPIC)
      return refused(ERROR.invalidRequest, "only topics, brokers and groups have a configuration");
    const topic = known.topics.get(name);
    return topic
      ? () =>
          topicConfigsOf(topic.stored ?? topic.settings, topic.localRetention ? offloading : plain)
      : (refusalOfName(name) ?? unknownTopic(name));
  };
  const show = (config: DescribedConfig) => ({
    ...config,
    synonyms: includeSynonyms ? [{ ...config, source: config.configSource }] : [],
    documentation: includeDocumentation ? config.documentation : null,
  });
  const { slices } = call.service;
  // Repeating a name must not multiply the response.
  const unique = new Map<string, (typeof resources)[number]>();
  await slices.each(resources, (each) =>
    unique.set(`${each.resourceType} ${each.resourceName}`, each),
  );
  const results = await slices.map(unique.values(), (resource) => {
    const { resourceType, resourceName, configurationKeys: keys } = resource;
    const listAll = describe(resource);
    if (typeof listAll !== "function") return refusalOf(resource, listAll);
    const isWanted = ({ name }: DescribedConfig): boolean => !keys?.length || keys.includes(name);
    const configs = LazyList.for(() => listAll().filter(isWanted).map(show));
    return { resourceType, resourceName, configs };
  });
  return { results };
}

async function alterConfigs(
  { resources, validateOnly }: RequestOf<typeof IncrementalAlterConfigs>,
  known: TopicCatalogue,
  call: KafkaCall,
  resets: ConfigValues = [],
): Promise<Reply<typeof IncrementalAlterConfigs>> {
  const nameOf = ({ resourceType, resourceName }: Resource): Resource => ({
    resourceType,
    resourceName,
  });
  const responses = await resultsOf(
    call,
    resources,
    nameOf,
    ({ resourceType, resourceName: name, configs }) => {
      if (resourceType === BROKER) {
        const values = valuesAfter(configs, TOPIC_SETTINGS);
        if (isFault(values)) return values;
        return alterBroker(name, values, known.cluster, call, validateOnly);
      }
      if (resourceType !== TOPIC)
        return refused(ERROR.invalidRequest, "only topics and brokers can be configured");
      const topic = topicToChange(name, known);
      if (isFault(topic)) return topic;
      const values = valuesAfter(configs, topic.settings);
      if (isFault(values)) return values;
      const settings = settingsOf(
        [...resets, ...values],
        newSettingsIn(call.service.settings.known),
      );
      if (typeof settings === "string") return refused(ERROR.invalidConfig, settings);
      return changeSettings(
        { kind: "configure", name, partitions: null, settings },
        call,
        validateOnly,
        topic,
      );
    },
  );
  return { responses };
}

function valuesAfter(
  operations: Alteration["configs"],
  settings: TopicSettings,
): ConfigValues | KafkaFault {
  const values = new Map<string, string | null>();
  for (const { name, value, configOperation: operation } of operations) {
    const config = TOPIC_CONFIGS.get(name);
    if (values.has(name)) return REPEATED;
    if (operation === DELETE) values.set(name, null);
    else if (value === null) return refused(ERROR.invalidRequest, `${name}: the value is null`);
    else if (operation === SET) values.set(name, value);
    else if (operation !== APPEND && operation !== SUBTRACT)
      return refused(ERROR.invalidRequest, `unknown operation ${operation}`);
    else if (config?.type !== TYPE.list)
      return refused(ERROR.invalidConfig, `${name} is not a list`);
    else {
      const present = topicConfigsOf(settings, {}).find((each) => each.name === name);
      const items = new Set(itemsOf(present?.value ?? ""));
      for (const item of itemsOf(value)) items[operation === APPEND ? "add" : "delete"](item);
      values.set(name, [...items].join());
    }
  }
  return [...values].map(([name, value]) => ({ name, value }));
}

function itemsOf(list: string): string[] {
  return list.match(/[^\s,]+/g) ?? [];
}
