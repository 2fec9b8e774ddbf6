// Servers with one log in memory, and clients of them, for one test at a time.

import { afterEach, beforeEach } from "vitest";
import {
  type CairnClient,
  CairnError,
  type ConnectOptions,
  connect,
} from "../../src/client/client.ts";
import { TestServer, type TestServerOptions } from "../api/service/grpc-harness.ts";
import { MemoryCluster } from "../api/service/memory-node.ts";

export class Servers {
  #cluster = new MemoryCluster();
  #servers: TestServer[] = [];
  #clients: CairnClient[] = [];

  /** To be made once in a file of tests. */
  constructor() {
    beforeEach(() => {
      this.#cluster = new MemoryCluster();
      this.#servers = [];
      this.#clients = [];
    });
    afterEach(async () => {
      for (const client of this.#clients) client.destroy();
      await Promise.all(this.#servers.map((server) => server.stop()));
    });
  }

  /** The log that all servers of a test have. */
  get cluster(): MemoryCluster {
    return this.#cluster;
  }

  /** The first one leads. */
  async start(name: string, options: TestServerOptions = {}): Promise<TestServer> {
    const server = await TestServer.start(name, this.#cluster, options);
    this.#servers.push(server);
    return server;
  }

  /** Of the first server only, unless told otherwise. */
  client(options: Partial<ConnectOptions> = {}): CairnClient {
    const addresses = this.#servers.slice(0, 1).map(({ address }) => address);
    const client = connect({ addresses, ...options });
    this.#clients.push(client);
    return client;
  }
}

/** Gives the log ten records, to which cursors can be committed. */
export async function fill(client: CairnClient): Promise<void> {
  await client.append(Array.from({ length: 10 }, () => ({ value: "a" })));
}

export async function errorOf(promise: Promise<unknown>): Promise<CairnError> {
  try {
    await promise;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
  throw new Error("it did not fail");
}
