// The servers that an agent runs for its clients: gRPC on the port that it shares with peers, and
// REST and Kafka on their own ports if those are set.

import type { Socket } from "node:net";
import type { CallWatcher } from "../adapters/grpc/grpc-interceptor.ts";
import { GrpcServer } from "../adapters/grpc/grpc-server.ts";
import type { Observers } from "../adapters/kafka/request-watcher.ts";
import { RestServer } from "../adapters/rest/rest-server.ts";
import type { LogService } from "../api/service/log-service.ts";
import type { Clock } from "../core/ports/clock.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";
import { CommandError, describeError } from "../terminal/exit.ts";
import type { AgentConfig } from "./config/config.ts";
import { splitAddress } from "./config/member-names.ts";
import { grpcBoundsOf, restBoundsOf } from "./config/node-options.ts";
import type { KafkaListener } from "./kafka-listener.ts";
import type { CertificateUser } from "./security/agent-security.ts";
import { AgentUsers } from "./security/agent-users.ts";
import type { TlsPems } from "./security/tls-files.ts";

export interface ClientServerParts {
  readonly tls: TlsPems | null;
  readonly telemetry: Telemetry;
  /** The observers of gRPC calls. */
  readonly watchers: readonly CallWatcher[];
  /** The observers of Kafka requests. */
  readonly observers: Observers | null;
  readonly clock: Clock;
}

export class ClientServers implements CertificateUser {
  readonly users: AgentUsers;
  readonly #config: AgentConfig;
  readonly #telemetry: Telemetry;
  readonly #grpc: GrpcServer;
  readonly #rest: RestServer | null;
  readonly #service: LogService;
  #parts: ClientServerParts;
  #kafka: KafkaListener | null = null;

  constructor(config: AgentConfig, service: LogService, parts: ClientServerParts) {
    const { tls, telemetry } = parts;
    this.#config = config;
    this.#service = service;
    this.#parts = parts;
    this.#telemetry = telemetry;
    this.users = new AgentUsers(service);
    const passwords = config.passwordLogin ? this.users.sasl : undefined;
    const { loghouse: forLoghouse } = config;
    this.#grpc = new GrpcServer(service, {
      ...grpcBoundsOf(config),
      ...parts,
      forLoghouse,
      passwords,
    });
    const { restAddr: rest } = config;
    this.#rest =
      rest === null
        ? null
        : new RestServer(service, {
            ...restBoundsOf(config),
            ...rest,
            advertisedHost: splitAddress(config.address)?.host,
            tls,
            passwords,
            telemetry,
            logins: this.#grpc.logins,
          });
  }

  get connections(): number {
    return this.#grpc.table.size;
  }

  get unreadBytes(): number {
    return this.#service.node.memory.bytes;
  }

  /** Takes a client's connection from the shared port. */
  inject(socket: Socket): void {
    this.#grpc.inject(socket);
  }

  /** Opens the ports that are set. Throws a CommandError if it cannot listen. */
  async listen(): Promise<void> {
    const { kafkaUsersFile } = this.#config;
    if (kafkaUsersFile !== null) this.users.watch(kafkaUsersFile, this.#telemetry);
    await this.#listenForRest();
    await this.#listenForKafka();
  }

  async #listenForKafka(): Promise<void> {
    const { kafka } = this.#config;
    if (kafka === null) return;
    const { KafkaListener } = await import("./kafka-listener.ts");
    this.#kafka = new KafkaListener(kafka, this.#config, {
      ...this.#parts,
      service: this.#service,
      users: () => this.users.ofFile,
      passwords: this.users.sasl,
      table: this.#grpc.table,
      logins: this.#grpc.logins,
      dataDir: this.#config.dataDir,
    });
    await this.#kafka.listen();
  }

  async #listenForRest(): Promise<void> {
    const { restAddr: rest } = this.#config;
    if (this.#rest === null || rest === null) return;
    try {
      await this.#rest.listen();
    } catch (error) {
      throw new CommandError(`rest-addr: ${describeError(error)}`);
    }
    const facts = { address: `${rest.host}:${rest.port}` };
    this.#telemetry.notice({ level: "info", what: "listening-for-rest", facts });
  }

  replaceCertificates(pems: TlsPems): void {
    this.#grpc.replaceCertificates(pems);
    this.#rest?.replaceCertificates(pems);
    this.#kafka?.server.replaceCertificates(pems);
    this.#parts = { ...this.#parts, tls: pems };
  }

  /** Refuses new calls, gives calls in progress up to `graceMs` to finish, and closes the rest. */
  async close(graceMs: number): Promise<void> {
    this.users.close();
    await Promise.all([
      this.#grpc.close(graceMs),
      this.#rest?.close(graceMs),
      this.#kafka?.close(graceMs),
    ]);
  }
}
