// Debezium, in a worker of Kafka Connect, copies the changes of a PostgreSQL table exactly once.

import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../../src/adapters/sockets/free-ports.ts";
import { pgConfig, startPostgres } from "../../postgres.ts";
import { requireDriver } from "../cluster.ts";
import { startWorker } from "./connect-worker.ts";
import { eventually, read, usePrograms } from "./programs.ts";

const cluster = await usePrograms("java", "debezium");
const TOPIC = "shop.public.notes";
const LARGE_BYTES = 1_800_000;

/** "OPERATION ID LENGTH" for each committed event. */
async function events(): Promise<string[]> {
  const lines = await read(cluster.bootstrap, TOPIC, "%s").catch(() => []);
  return lines.map((line) => {
    if (line === "0 ") return "tombstone";
    const { op, before, after } = JSON.parse(line.slice(2));
    return `${op} ${(after ?? before).id} ${after?.text.length ?? 0}`;
  });
}

test.skipIf(pgConfig === null)(
  "Debezium copies each change once, also a large row, while the leader is killed",
  async (context) => {
    const [database = 0, rest = 0] = await findFreePorts(2);
    const worker = startWorker(cluster, rest, {
      "plugin.path": path.join(requireDriver("debezium", context.skip), "../plugins"),
    });
    const sql = await startPostgres(database, context);
    const insert = (from: number, to: number, length: number) =>
      sql(
        `insert into notes select id, repeat('x', ${length}) from generate_series(${from}, ${to}) id`,
      );
    const expected: string[] = [];
    async function arrive(operation: string, from: number, to: number, length: number) {
      for (let id = from; id <= to; id++) expected.push(`${operation} ${id} ${length}`);
      await eventually(async () => (await events()).length).toBeGreaterThanOrEqual(expected.length);
    }
    sql("create table notes (id int primary key, text text)");
    insert(1, 20, 10);
    const config = {
      "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
      "database.hostname": "127.0.0.1",
      "database.port": database,
      "database.user": "postgres",
      "database.dbname": "postgres",
      "plugin.name": "pgoutput",
      "topic.prefix": "shop",
      "exactly.once.support": "required",
      "value.converter": "org.apache.kafka.connect.json.JsonConverter",
      "value.converter.schemas.enable": false,
      "topic.creation.default.partitions": 1,
      "topic.creation.default.replication.factor": 3,
      // Kafka needs the same two settings for a large row.
      "topic.creation.default.max.message.bytes": 10_000_000,
      "producer.override.max.request.size": 10_000_000,
    };
    await eventually(() => worker.rest("connectors/shop/config", config)).toMatchObject({
      name: "shop",
    });
    await arrive("r", 1, 20, 10);
    insert(21, 21, LARGE_BYTES);
    await arrive("c", 21, 21, LARGE_BYTES);
    await cluster.killLeader(async () => insert(22, 60, 10));
    await arrive("c", 22, 60, 10);
    sql("update notes set text = 'y' where id = 1; delete from notes where id = 2");
    await eventually(events).toContain("tombstone");
    expect(await events()).toEqual([...expected, "u 1 1", "d 2 0", "tombstone"]);
  },
);
