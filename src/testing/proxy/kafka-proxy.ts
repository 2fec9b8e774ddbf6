// `cluster.proxy()`: lets a test hold one request or response of a Kafka client, and then pass it
// on or lose it.

import { type Passage, PROXY_POINTS, type ProxyPoint } from "./points.ts";
import { ProxyServer } from "./proxy-server.ts";

export interface HoldOptions {
  readonly at: ProxyPoint;
  /** Only messages about this topic count. The commit of a transaction has "transaction". */
  readonly topic?: string;
  /** Holds the nth such message from now on. Default: 1. */
  readonly nth?: number;
}

/** A message that waits in the proxy. Only the first call of `release` or `drop` has an effect. */
export interface Held {
  readonly at: ProxyPoint;
  readonly topic: string;
  /** Passes the message on. */
  release(): void;
  /** Loses the message, and ends its connection. */
  drop(): void;
}

interface Hold {
  readonly options: HoldOptions;
  left: number;
  resolve(held: Held): void;
  reject(error: Error): void;
}

const OPTIONS = ["at", "topic", "nth"];

export class KafkaProxy {
  readonly #server = new ProxyServer((passages) => this.#passes(passages));
  readonly #holds = new Set<Hold>();
  #isClosed = false;

  static async start(brokers: readonly string[]): Promise<KafkaProxy> {
    const proxy = new KafkaProxy();
    await proxy.#server.listen(brokers);
    return proxy;
  }

  /** Give these to the client instead of `cluster.kafkaBrokers`. */
  get kafkaBrokers(): string[] {
    return [...this.#server.addresses];
  }

  /** Resolves when a message waits at the point. Rejects if the proxy is closed before that. */
  hold(options: HoldOptions): Promise<Held> {
    checkOptions(options);
    if (this.#isClosed) throw new Error("hold: the proxy was closed");
    const holding = new Promise<Held>((resolve, reject) => {
      this.#holds.add({ options, left: options.nth ?? 1, resolve, reject });
    });
    // A test that fails before it awaits the hold should report only its own error.
    holding.catch(() => undefined);
    return holding;
  }

  /** Ends the client's connections, and refuses new ones until `heal`. */
  disconnect(): void {
    this.#server.disconnect();
  }

  heal(): void {
    this.#server.heal();
  }

  /** Ends the proxy and its connections. `cluster.stop()` calls it. */
  close(): void {
    this.#isClosed = true;
    this.#server.close();
    for (const { options, reject } of this.#holds)
      reject(new Error(`hold: the proxy was closed before its client reached ${options.at}`));
    this.#holds.clear();
  }

  async #passes(passages: readonly Passage[]): Promise<boolean> {
    const decisions = [...this.#holds].map((hold): Promise<boolean> | boolean => {
      const { at, topic } = hold.options;
      const passage = passages.find(
        (each) => each.at === at && each.topic === (topic ?? each.topic),
      );
      if (passage === undefined || --hold.left > 0) return true;
      this.#holds.delete(hold);
      return new Promise((decide) => {
        hold.resolve({ ...passage, release: () => decide(true), drop: () => decide(false) });
      });
    });
    return !(await Promise.all(decisions)).includes(false);
  }
}

function checkOptions(options: HoldOptions): void {
  if (!PROXY_POINTS.includes(options?.at))
    throw new TypeError(`hold: at: expected one of ${PROXY_POINTS.join(", ")}, got ${options?.at}`);
  const unknown = Object.keys(options).find((key) => !OPTIONS.includes(key));
  if (unknown !== undefined)
    throw new TypeError(`hold: ${unknown} is none of the options ${OPTIONS.join(", ")}`);
  const { nth = 1, topic = "" } = options;
  if (typeof topic !== "string") throw new TypeError(`hold: topic: expected a name, got ${topic}`);
  if (!Number.isInteger(nth) || nth < 1)
    throw new RangeError(`hold: nth: expected a whole number from 1, got ${nth}`);
}
