// The limits of the tables of the state, and of one group.

import { ConsumerGroupHeartbeat } from "../../src/api/kafka/protocol/group-apis.ts";
import { AlterUserScramCredentials } from "../../src/api/kafka/protocol/operator-apis.ts";
import { EndTxn } from "../../src/api/kafka/protocol/transaction-apis.ts";
import { CLUSTER_SETTINGS } from "../../src/core/entries/cluster-settings.ts";
import { GROUP_MEMBERS_MAX, MEMBER_TOPICS_MAX } from "../../src/core/entries/groups.ts";
import { ALL_PARTITIONS_MAX, PARTITIONS_MAX } from "../../src/core/entries/topics.ts";
import { TERMS_BYTES_MAX } from "../../src/core/groups/subscriptions.ts";
import { RULES_MAX, USERS_MAX } from "../../src/core/state/access.ts";
import { BATCHES_REMEMBERED } from "../../src/core/state/producers.ts";
import { CURSORS_MAX } from "../../src/core/state/state.ts";
import {
  ABORTED_RANGES_MAX,
  OPEN_TRANSACTIONS_MAX,
} from "../../src/core/state/transactions/transactions.ts";
import type { Bed } from "./bed.ts";
import {
  commitOffsets,
  createWide,
  expectNoError,
  fill,
  initProducer,
  type LimitCase,
  makeBatch,
  produce,
  range,
  sendOne,
  spread,
} from "./loads.ts";

const GB = 1_000_000_000;
const ONE_BY_ONE = { rows: 1, width: 64 };
const BY_THOUSANDS = { rows: PARTITIONS_MAX, width: 1 };
const prepare = (bed: Bed) => createWide(bed, PARTITIONS_MAX);
const enableAccess = ({ client }: Bed) => client.changeAccess({ act: "enable" });

async function join({ kafka }: Bed, groupId: string, nth: number, topics: string[]): Promise<void> {
  const member = { groupId, memberId: `member-${nth}`, rebalanceTimeoutMs: 60_000 };
  const request = { ...member, subscribedTopicNames: topics, topicPartitions: [] };
  expectNoError([await kafka.send(ConsumerGroupHeartbeat, 1, request)]);
}

async function openTransaction(bed: Bed, id: string, partitions: number): Promise<void> {
  await produce(bed, spread(partitions, Number), makeBatch([{}], await initProducer(bed, id)), id);
}

/** One producer aborts again and again, behind a transaction that stays open. */
function abortInEach(): LimitCase["reach"] {
  const id = "aborter";
  let producer: Awaited<ReturnType<typeof initProducer>> | undefined;
  return fill(BY_THOUSANDS, async (bed, first, count) => {
    if (first === 0 || producer === undefined) producer = await initProducer(bed, id);
    await produce(bed, spread(count, Number), makeBatch([{}], producer), id);
    const { producerId, epoch: producerEpoch } = producer;
    const request = { transactionalId: id, producerId, producerEpoch, committed: false };
    const ended = await bed.kafka.send(EndTxn, 5, request);
    expectNoError([ended]);
    producer = { ...producer, producerId: ended.producerId, epoch: ended.producerEpoch };
  });
}

export const TABLE_CASES: Readonly<Record<string, LimitCase>> = {
  partitions: {
    limit: ALL_PARTITIONS_MAX,
    neededBytes: GB,
    reach: fill(BY_THOUSANDS, async (bed, first, partitions) => {
      const name = `topic-${first}`;
      await bed.client.createTopic(name, { partitions });
      await produce(bed, [{ name, partitions: range(partitions, Number) }], makeBatch([{}]));
    }),
  },
  topics: {
    limit: ALL_PARTITIONS_MAX,
    neededBytes: 2 * GB,
    reach: fill(ONE_BY_ONE, ({ client }, nth) => client.createTopic(`single-${nth}`)),
  },
  producers: {
    limit: CLUSTER_SETTINGS["producers-max"].standard,
    neededBytes: GB,
    prepare,
    reach: fill(BY_THOUSANDS, async (bed, _, count) => {
      const producer = await initProducer(bed, null);
      for (let sequence = 0; sequence < BATCHES_REMEMBERED; sequence++)
        await produce(bed, spread(count, Number), makeBatch([{}], { ...producer, sequence }));
    }),
  },
  "transactional-ids": {
    limit: CLUSTER_SETTINGS["transactional-ids-max"].standard,
    reach: fill(ONE_BY_ONE, (bed, nth) => initProducer(bed, `id-${nth}`)),
  },
  "open-transactions": {
    limit: OPEN_TRANSACTIONS_MAX,
    prepare,
    reach: fill(ONE_BY_ONE, (bed, nth) => openTransaction(bed, `open-${nth}`, 1)),
  },
  "aborted-ranges": {
    limit: ABORTED_RANGES_MAX,
    neededBytes: 3 * GB,
    async prepare(bed) {
      await prepare(bed);
      await openTransaction(bed, "oldest", PARTITIONS_MAX);
    },
    reach: abortInEach(),
  },
  groups: {
    limit: CLUSTER_SETTINGS["groups-max"].standard,
    prepare,
    reach: fill(ONE_BY_ONE, (bed, nth) => commitOffsets(bed, `group-${nth}`, 1)),
  },
  "group-offsets": {
    limit: CLUSTER_SETTINGS["group-offsets-max"].standard,
    neededBytes: 2 * GB,
    prepare,
    reach: fill(BY_THOUSANDS, (bed, first, count) => commitOffsets(bed, `job-${first}`, count)),
  },
  "group-members": {
    limit: GROUP_MEMBERS_MAX,
    prepare,
    reach: fill(ONE_BY_ONE, (bed, nth) => join(bed, "crowd", nth, ["wide-0"])),
  },
  "member-topics": {
    limit: MEMBER_TOPICS_MAX,
    reach: sendOne((bed, count) =>
      join(
        bed,
        `group-${count}`,
        0,
        range(count, (nth) => `t${nth}`),
      ),
    ),
  },
  "group-bytes": {
    limit: TERMS_BYTES_MAX,
    // A hundred members with as many long names are just beyond it.
    reach: async (bed, from, to) => {
      const members = (bytes: number) =>
        bytes > TERMS_BYTES_MAX ? 100 : Math.floor((99 * bytes) / TERMS_BYTES_MAX);
      const add = fill({ rows: 1, width: 1 }, (_, nth) => {
        const topics = range(110, (each) => `${nth}-${each}-`.padEnd(249, "t"));
        return join(bed, "large", nth, topics);
      });
      return (await add(bed, members(from), members(to))) === members(to) ? to : from;
    },
  },
  "idempotency-keys": {
    // One topic may have nine tenths of the table, which has about this size with 256 MB.
    limit: 24_000,
    async prepare({ client }) {
      await client.changeSettings({ "idempotency-keys-max": 26_666 });
      await client.createTopic("keyed", { settings: { idempotencyWindowMs: 3_600_000 } });
    },
    reach: fill(ONE_BY_ONE, ({ client }, nth) =>
      client.topic("keyed").append([{ value: "v" }], { idempotencyKey: `key-${nth}` }),
    ),
  },
  cursors: {
    limit: CURSORS_MAX,
    reach: fill(ONE_BY_ONE, ({ client }, nth) => client.commitCursor(`cursor-${nth}`, 0)),
  },
  users: {
    limit: USERS_MAX,
    prepare: enableAccess,
    reach: fill({ rows: 100, width: 1 }, async ({ kafka }, first, count) => {
      for (const [mechanism, bytes] of [
        [1, 32],
        [2, 64],
      ] as const) {
        const secret = {
          iterations: 4096,
          salt: new Uint8Array(32),
          saltedPassword: new Uint8Array(bytes),
        };
        const upsertions = range(count, (nth) => ({
          name: `user-${first + nth}`,
          mechanism,
          ...secret,
        }));
        expectNoError((await kafka.send(AlterUserScramCredentials, 0, { upsertions })).results);
      }
    }),
  },
  rules: {
    limit: RULES_MAX,
    prepare: enableAccess,
    reach: fill({ rows: 100, width: 1 }, ({ client }, first, count) => {
      const rule = {
        resourceType: "topic",
        patternType: "literal",
        operation: "read",
        permission: "allow",
        host: "*",
      } as const;
      const addRules = range(count, (nth) => {
        return {
          ...rule,
          principal: `User:user-${(first + nth) >> 1}`,
          name: `topic-${first + nth}`,
        };
      });
      return client.changeAccess({ addRules });
    }),
  },
};
