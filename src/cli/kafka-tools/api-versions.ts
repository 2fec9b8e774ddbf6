// The stand-in for kafka-broker-api-versions. It lists the APIs that each broker serves. Kafka's tool
// also lists those that only its own version knows.

import * as clusterApis from "../../api/kafka/protocol/cluster-apis.ts";
import * as groupApis from "../../api/kafka/protocol/group-apis.ts";
import * as operatorApis from "../../api/kafka/protocol/operator-apis.ts";
import * as recordApis from "../../api/kafka/protocol/record-apis.ts";
import type { Api } from "../../api/kafka/protocol/schema.ts";
import * as topicApis from "../../api/kafka/protocol/topic-apis.ts";
import * as transactionApis from "../../api/kafka/protocol/transaction-apis.ts";
import { describeError } from "../../core/base/failure.ts";
import { BrokerConnection, type HostPort, reachCluster } from "./connection.ts";
import { parseFlags } from "./flags.ts";

const TIMEOUT_MS = 5000;

const KNOWN: ReadonlyMap<number, Api> = new Map(
  [clusterApis, groupApis, operatorApis, recordApis, topicApis, transactionApis]
    .flatMap((table) => Object.values(table) as Api[])
    .map((api) => [api.key, api]),
);

export async function runApiVersions(
  words: readonly string[],
  print: (line: string) => void,
  timeoutMs: number = TIMEOUT_MS,
): Promise<void> {
  const flags = parseFlags(words, { "bootstrap-server": "value" });
  const { connection, cluster } = await reachCluster(flags["bootstrap-server"]?.[0], timeoutMs);
  connection.close();
  for (const { nodeId, host, port, rack } of cluster.brokers) {
    // As with Kafka's tool, an advertised address that only works outside the container is no failure.
    const apis = await apisAt({ host, port }, timeoutMs).catch(
      (error) => `ERROR: ${describeError(error)}`,
    );
    print(`${host}:${port} (id: ${nodeId} rack: ${rack} isFenced: false) -> ${apis}`);
  }
}

async function apisAt(address: HostPort, timeoutMs: number): Promise<string> {
  const connection = await BrokerConnection.open(address, timeoutMs);
  connection.close();
  const served = connection.served.toSorted((a, b) => a.apiKey - b.apiKey);
  const lines = served.map(({ apiKey, minVersion: min, maxVersion: max }) => {
    const api = KNOWN.get(apiKey);
    const usable = api === undefined ? "" : ` [usable: ${Math.min(max, api.versions[1])}]`;
    return `\t${api?.name ?? "UNKNOWN"}(${apiKey}): ${min === max ? min : `${min} to ${max}`}${usable}`;
  });
  return `(\n${lines.join(",\n")}\n)`;
}
