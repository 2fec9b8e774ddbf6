// A worker of Kafka Connect with exactly-once sources.

import path from "node:path";
import { type Properties, writeProperties } from "../../../../../bench/kafka/brokers.ts";
import { java } from "./programs.ts";

export function startWorker(
  cluster: { folder: string; bootstrap: string },
  port: number,
  more: Properties = {},
) {
  const id = `127.0.0.1:${port}`;
  const file = writeProperties(path.join(cluster.folder, `${port}.properties`), {
    "bootstrap.servers": cluster.bootstrap,
    listeners: `http://${id}`,
    "group.id": "connect",
    "config.storage.topic": "connect-configs",
    "offset.storage.topic": "connect-offsets",
    "status.storage.topic": "connect-status",
    "key.converter": "org.apache.kafka.connect.storage.StringConverter",
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
    "exactly.once.source.support": "enabled",
    // The rest only saves time.
    "plugin.discovery": "service_load",
    "offset.flush.interval.ms": 1000,
    "scheduled.rebalance.max.delay.ms": 0,
    "consumer.session.timeout.ms": 10_000,
    "consumer.metadata.max.age.ms": 2000,
    ...more,
  });
  async function rest(route: string, body?: object): Promise<unknown> {
    const headers = { "content-type": "application/json" };
    const response = await fetch(
      `http://${id}/${route}`,
      body && { method: "PUT", headers, body: JSON.stringify(body) },
    );
    return response.json();
  }
  return { id, rest, running: java("connect.cli.ConnectDistributed", file) };
}
