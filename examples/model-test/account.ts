// The code under test: an account whose deposits are records in a topic.

import { type CairnClient, CairnError } from "cairnlog/client";

export const TOPIC = "deposits";

export class Account {
  readonly #client: CairnClient;
  readonly #hasBug: boolean;

  constructor(client: CairnClient, { hasBug = false } = {}) {
    this.#client = client;
    this.#hasBug = hasBug;
  }

  /** Tries until the deposit is stored. An attempt that has timed out may be stored as well. */
  async deposit(amount: number): Promise<void> {
    let id = crypto.randomUUID();
    for (;;) {
      try {
        await this.#client
          .topic(TOPIC)
          .append([{ value: `${id} ${amount}` }], { signal: AbortSignal.timeout(500) });
        return;
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        // The planted bug: with a new id, a retry looks like another deposit.
        if (this.#hasBug) id = crypto.randomUUID();
      }
    }
  }

  async balance(): Promise<number> {
    const deposits = new Set<string>();
    for await (const record of this.#client.topic(TOPIC).read()) deposits.add(record.text());
    return [...deposits].reduce((sum, deposit) => sum + Number(deposit.split(" ")[1]), 0);
  }
}
