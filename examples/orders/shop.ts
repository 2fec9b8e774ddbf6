// Takes orders into its database, and publishes each one to the topic `orders`. A program that
// writes to two places can crash between them. This one writes only to its database; a publisher
// then copies to the log what is not there yet. Kill it at any time and start it again.
//
//   cairn topics create orders
//   echo 'ann 30' | node dist/examples/orders/shop.js shop.json

import { createInterface } from "node:readline";
import { CairnError, connect, type Topic } from "cairnlog";
import { SavedState } from "./saved-state.ts";

export interface Order {
  readonly customer: string;
  readonly amount: number;
}

/** The number of an order is its place in the list, and will be its offset in the log. */
const database = new SavedState<readonly Order[]>(process.argv[2] ?? "shop.json", []);
const client = connect({ profile: true });
let wake = () => {};

/**
 * Publishes all orders in order, each once. The condition holds only if the log has exactly the
 * orders before these, so it does not matter whether an earlier attempt succeeded: the log knows.
 */
async function publish(topic: Topic, isOver: () => boolean): Promise<void> {
  for (let next = await topic.checkTail(); ;) {
    const orders = database.state;
    if (next > orders.length) {
      throw new Error(
        `the log has ${next} orders, the database ${orders.length}: is it an old copy?`,
      );
    }
    const waiting = orders.slice(next, next + 1000);
    if (waiting.length === 0) {
      if (isOver()) return;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
      continue;
    }
    const records = waiting.map((order) => ({ key: order.customer, value: JSON.stringify(order) }));
    try {
      await topic.append(records, { partition: 0, expectedEndOffset: next });
      next += waiting.length;
    } catch (error) {
      const isKnown = error instanceof CairnError;
      if (!isKnown || !(error.isOutcomeUnknown || error.code === "end-offset-mismatch"))
        throw error;
      next = await topic.checkTail();
    }
  }
}

let isOver = false;
const published = publish(client.topic("orders"), () => isOver);
for await (const line of createInterface({ input: process.stdin })) {
  const [customer = "", amount = ""] = line.split(" ");
  database.commit([...database.state, { customer, amount: Number(amount) }]);
  // The customer can be notified now: the order will certainly be published.
  console.log(`order ${database.state.length - 1}`);
  wake();
}
isOver = true;
wake();
await published;
client.close();
