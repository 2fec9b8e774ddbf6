// Three servers of NATS JetStream on loopback with mutual TLS, for a comparison in the same run.
// The stream has three replicas in files. As shipped, JetStream acknowledges a message without an
// fsync, and syncs its files every two minutes.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, openSync, writeFileSync } from "node:fs";
import path from "node:path";

import {
  AckPolicy,
  type ConsumerMessages,
  connect,
  DeliverPolicy,
  type JsMsg,
  type NatsConnection,
  StorageType,
  type TlsOptions,
} from "nats";
import { findFreePorts } from "../src/adapters/sockets/free-ports.ts";
import { certificateFiles } from "../src/agent/security/certificate-files.ts";
import { LOCAL_HOST, LOCAL_MEMBERS } from "../src/cli/dev/local-cluster.ts";
import type { Pems } from "./load.ts";
import { buildPeer, type Tool } from "./programs.ts";

const STREAM = "BENCH";
const SUBJECT = "bench.records";
const START_MS_MAX = 20_000;

export function findNats(): Tool {
  return buildPeer("nats-server", "github.com/nats-io/nats-server/v2");
}

interface JetStreamSetup {
  readonly data: string;
  readonly certificates: string;
  /** Whether each message is fsynced before its acknowledgement. */
  readonly isSynced?: boolean;
}

export class JetStreamCluster {
  readonly #children: readonly ChildProcess[];
  /** Connected to the server that leads the stream. */
  readonly #connection: NatsConnection;

  private constructor(children: readonly ChildProcess[], connection: NatsConnection) {
    this.#children = children;
    this.#connection = connection;
  }

  /**
   * `certificates` is the folder of a local Cairn cluster, whose members' certificates are used
   * here, too.
   */
  static async start(
    program: string,
    setup: JetStreamSetup,
    pems: Pems,
  ): Promise<JetStreamCluster> {
    const ports = await findFreePorts(2 * LOCAL_MEMBERS.length);
    const [clients, routes] = [ports.slice(0, LOCAL_MEMBERS.length), ports.slice(-3)];
    const children = LOCAL_MEMBERS.map((name, at) => {
      const folder = path.join(setup.data, name);
      mkdirSync(folder, { recursive: true });
      const file = path.join(folder, "nats.conf");
      writeFileSync(file, configOf(name, setup, clients[at] ?? 0, routes[at] ?? 0, routes));
      const log = openSync(path.join(folder, "nats.log"), "a");
      return spawn(program, ["-c", file], { stdio: ["ignore", log, log] });
    });
    const killAll = () => {
      for (const child of children) child.kill("SIGKILL");
    };
    process.once("exit", killAll);
    try {
      const tls = { ca: String(pems.ca), cert: String(pems.cert), key: String(pems.key) };
      const addresses = clients.map((port) => `${LOCAL_HOST}:${port}`);
      const leader = await createStream(addresses, tls);
      const address = addresses[LOCAL_MEMBERS.indexOf(leader)] ?? "";
      const connection = await connect({ servers: address, tls, ignoreClusterUpdates: true });
      return new JetStreamCluster(children, connection);
    } catch (error) {
      killAll();
      throw error;
    }
  }

  /** Resolves with a function that publishes one record and resolves when it is acknowledged. */
  publisher(): (value: Uint8Array) => Promise<unknown> {
    const stream = this.#connection.jetstream({ timeout: 10_000 });
    return (value) => stream.publish(SUBJECT, value);
  }

  /** Reads everything in the stream from the beginning. */
  async read(): Promise<AsyncIterable<JsMsg>> {
    const manager = await this.#connection.jetstreamManager();
    const { name } = await manager.consumers.add(STREAM, {
      ack_policy: AckPolicy.None,
      deliver_policy: DeliverPolicy.All,
      inactive_threshold: 30e9,
      mem_storage: true,
      num_replicas: 1,
    });
    const consumer = await this.#connection.jetstream().consumers.get(STREAM, name);
    return consumer.consume({ max_messages: 10_000 });
  }

  /** The messages of a durable, replicated consumer. Each must be acknowledged. */
  async jobs(): Promise<ConsumerMessages> {
    const manager = await this.#connection.jetstreamManager();
    const { name } = await manager.consumers.add(STREAM, {
      durable_name: "workers",
      ack_policy: AckPolicy.Explicit,
    });
    const consumer = await this.#connection.jetstream().consumers.get(STREAM, name);
    return consumer.consume({ max_messages: 500 });
  }

  async records(): Promise<number> {
    const manager = await this.#connection.jetstreamManager();
    return (await manager.streams.info(STREAM)).state.messages;
  }

  killAll(): void {
    void this.#connection.close();
    for (const child of this.#children) child.kill("SIGKILL");
  }
}

/** The server that leads the stream. Tries until the cluster is complete. */
async function createStream(servers: readonly string[], tls: TlsOptions): Promise<string> {
  const until = performance.now() + START_MS_MAX;
  for (;;) {
    try {
      const connection = await connect({ servers: [...servers], tls, timeout: 2_000 });
      try {
        const manager = await connection.jetstreamManager({ timeout: 2_000 });
        const { cluster } = await manager.streams.add({
          name: STREAM,
          subjects: [SUBJECT],
          storage: StorageType.File,
          num_replicas: LOCAL_MEMBERS.length,
        });
        if (cluster?.leader !== undefined) return cluster.leader;
      } finally {
        await connection.close();
      }
    } catch (error) {
      if (performance.now() > until) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

function configOf(
  name: string,
  { data, certificates, isSynced }: JetStreamSetup,
  port: number,
  routePort: number,
  routes: readonly number[],
): string {
  const { cert, key } = certificateFiles(certificates, name);
  const { cert: ca } = certificateFiles(certificates, "ca");
  const files = `cert_file: "${cert}", key_file: "${key}", ca_file: "${ca}"`;
  const tls = `tls { ${files}, verify: true, timeout: 5 }`;
  const sync = isSynced ? ", sync_interval: always" : "";
  const urls = routes.map((route) => `nats-route://${LOCAL_HOST}:${route}`).join(", ");
  return `
server_name: ${name}
listen: "${LOCAL_HOST}:${port}"
${tls}
jetstream { store_dir: "${path.join(data, name)}", max_file_store: 20G${sync} }
cluster { name: bench, listen: "${LOCAL_HOST}:${routePort}", ${tls}, routes: [ ${urls} ] }
`;
}
