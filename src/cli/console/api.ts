// Answers the calls of the console's page. Lists are searched and cut here, so that the browser
// never gets 10,000 topics.

import { lagOf, type Monitor } from "./monitor.ts";
import { readPage } from "./record-pages.ts";
import type { Api, Listing } from "./view/model.ts";

const ROWS_MAX = 100;

export function apiOf(monitor: Monitor): Api {
  const { client } = monitor;
  return {
    members: () => monitor.members(),
    throughput: () => monitor.topics().then(() => monitor.throughput),
    async topics({ search }) {
      const { rows, total } = matching(await monitor.topics(), search);
      return {
        rows: rows.map((row) => ({ ...row, sizeBytes: totalOf(monitor.sizesOf(row.id)) })),
        total,
      };
    },
    groups: async ({ search }) => matching(await monitor.groups(), search),
    async topic({ name }) {
      const { id, partitions, settings } = await client.describeTopic(name);
      return { partitions, settings, sizes: monitor.sizesOf(id) };
    },
    records: (query) => readPage(client, query),
    async group({ name }) {
      const [group] = await Promise.all([client.group(name).describe(), monitor.groups()]);
      const positions = group.positions.map((position) => ({ ...position, lag: lagOf(position) }));
      return {
        members: group.members,
        topics: [...new Set(positions.map(({ topic }) => topic))],
        positions: listing(positions.sort((a, b) => b.lag - a.lag)),
        lag: monitor.lags.get(name) ?? [],
      };
    },
    createTopic: ({ name, partitions }) => client.createTopic(name, { partitions }),
    async append({ topic, key, value }) {
      await client.topic(topic).append([key === "" ? { value } : { key, value }]);
    },
    resetGroup: ({ name, topic, to }) => client.group(name).reset(topic, to, { create: false }),
  };
}

function totalOf(sizes: readonly (number | null)[]): number | null {
  return sizes.reduce((total, bytes) => (bytes === null ? total : (total ?? 0) + bytes), null);
}

function matching<Row extends { name: string }>(rows: readonly Row[], text: string): Listing<Row> {
  const wanted = text.trim().toLowerCase();
  return listing(rows.filter(({ name }) => name.toLowerCase().includes(wanted)));
}

function listing<Row>(rows: readonly Row[]): Listing<Row> {
  return { rows: rows.slice(0, ROWS_MAX), total: rows.length };
}
