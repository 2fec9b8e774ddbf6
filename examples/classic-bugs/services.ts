// Five more bugs, each with its fix, in services of other styles: timers, HTTP calls, parallel work
// and signals. All of them pass without faults, and none marks a point.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { AppTools } from "cairnlog/sim";
import { Kafka } from "kafkajs";
import { query } from "./shop.ts";

const IDS = ["0", "1", "2", "3", "4", "5"];

async function fill({ connect }: AppTools, topic: string): Promise<void> {
  const client = connect();
  await client.createTopic(topic);
  await client.topic(topic).append(IDS.map((value) => ({ value })));
}

/** Waits until the faults are over, and the group has committed all records of the topic. */
async function drained({ connect, healed }: AppTools, group: string, topic: string): Promise<void> {
  const client = connect();
  await healed;
  do await sleep(1000);
  while (
    `${await client.group(group).committed(topic)}` !== `${await client.topic(topic).checkTail()}`
  );
}

export const SERVICES = {
  async "a buffer is flushed after its offsets are committed"(tools, isFixed) {
    const warehouse = new Set<string>();
    await fill(tools, "clicks");
    await tools.spawn("loader", async () => {
      const buffer: string[] = [];
      const flush = async (): Promise<void> => {
        const rows = [...buffer];
        if (rows.length > 0) await query(() => rows.map((row) => warehouse.add(row)));
        buffer.splice(0, rows.length);
      };
      if (!isFixed) setInterval(flush, 2000);
      const consumer = new Kafka({ ...tools.kafka, retry: { retries: 100 } }).consumer({
        groupId: "loader",
      });
      await consumer
        .subscribe({ topic: "clicks", fromBeginning: true })
        .catch(() => process.exit(1));
      consumer.on("consumer.crash", ({ payload }) => payload.restart || process.exit(1));
      await consumer.run({
        async eachBatch({ batch }) {
          buffer.push(...batch.messages.map(({ value }) => `${value}`));
          if (isFixed) await flush();
        },
      });
    });
    await drained(tools, "loader", "clicks");
    await sleep(3000);
    assert.equal(warehouse.size, IDS.length);
  },

  async "the first stage of a saga draws the idempotency key"(tools, isFixed) {
    const { connect, spawn } = tools;
    const charges = new Set<unknown>();
    globalThis.fetch = async (_, request) => Response.json(charges.add(request?.body).size);
    await fill(tools, "orders");
    await connect().createTopic("payments");
    void spawn("checkout", () => {
      const client = connect();
      return client.group("checkout").work("orders", async (order) => {
        const key = isFixed ? order.text() : crypto.randomUUID();
        await client.topic("payments").append([{ value: key }]);
      });
    });
    void spawn("billing", () =>
      connect()
        .group("billing")
        .work("payments", async (payment) => {
          await fetch("https://bank.example/charges", { method: "POST", body: payment.text() });
        }),
    );
    await drained(tools, "checkout", "orders");
    await drained(tools, "billing", "payments");
    assert.equal(charges.size, IDS.length);
  },

  async "a periodic job outlives its lease"({ spawn, healed, until, now }, isFixed) {
    const account = { leasedUntil: 0, owed: 100, paid: 0 };
    const takeLease = (): boolean => {
      if (account.leasedUntil > now()) return false;
      account.leasedUntil = now() + 10_000;
      return true;
    };
    const payOut = async (): Promise<void> => {
      if (!(await query(takeLease))) return;
      const owed = await query(() => account.owed);
      await query(() => {
        if (isFixed && account.owed !== owed) return;
        account.paid += owed;
        account.owed = 0;
      });
    };
    for (const name of ["payer 1", "payer 2"])
      await spawn(name, async () => setInterval(payOut, 30_000));
    await healed;
    await until(() => account.owed === 0);
    await sleep(1000);
    assert.equal(account.paid, 100);
  },

  async "parallel work saves the highest finished offset"(tools, isFixed) {
    const index = { next: 0, pages: new Set<string>() };
    await fill(tools, "pages");
    await tools.spawn("indexer", async () => {
      const jobs: Promise<unknown>[] = [];
      const from = await query(() => index.next);
      for await (const page of tools.connect().topic("pages").read({ from })) {
        const earlier = [...jobs];
        const job = async (): Promise<void> => {
          await sleep(page.offset === 2 ? 3000 : 1500);
          await query(() => index.pages.add(page.text()));
          if (isFixed) await Promise.all(earlier);
          await query(() => Object.assign(index, { next: Math.max(index.next, page.offset + 1) }));
        };
        jobs.push(job());
      }
      await Promise.all(jobs);
    });
    assert.equal(index.pages.size, IDS.length);
  },

  async "a shutdown skips records and commits them"(tools, isFixed) {
    const mailed = new Set<string>();
    await fill(tools, "mails");
    void tools.spawn("mailer", () => {
      const stop = new AbortController();
      let isClosing = false;
      process.once("SIGTERM", () => {
        isClosing = true;
        setTimeout(() => stop.abort(), 2000);
      });
      return tools
        .connect()
        .group("mailer")
        .work(
          "mails",
          async (mail) => {
            if (isFixed || !isClosing) await query(() => mailed.add(mail.text()));
          },
          { signal: stop.signal },
        );
    });
    await drained(tools, "mailer", "mails");
    assert.equal(mailed.size, IDS.length);
  },
} satisfies Record<string, (tools: AppTools, isFixed: boolean) => Promise<void>>;
