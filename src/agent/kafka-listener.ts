// An agent's listeners for Kafka clients, with their settings. This module is
// loaded only if there is a listener.

import { KafkaServer, type KafkaServerOptions } from "../adapters/kafka/kafka-server.ts";
import { REAL_PACKING } from "../adapters/packing.ts";
import { SharedInterval } from "../adapters/shared-interval.ts";
import type { BrokerContext } from "../api/kafka/broker/handler.ts";
import { addressOn, type Listener } from "../api/kafka/broker/listener.ts";
import type { LogService } from "../api/service/log-service.ts";
import type { Telemetry } from "../core/ports/telemetry.ts";
import { CommandError } from "../terminal/exit.ts";
import type { AgentConfig } from "./config/config.ts";
import { describeListeners, type KafkaConfig, type ListenerConfig } from "./config/kafka-config.ts";
import { bracketed } from "./config/member-names.ts";

type Parts = Pick<
  KafkaServerOptions,
  "tls" | "telemetry" | "observers" | "table" | "logins" | "dataDir" | "users" | "passwords"
> &
  Pick<BrokerContext, "service" | "clock">;

const COMPARE_EVERY_MS = 5000;

export class KafkaListener {
  readonly server: KafkaServer;
  readonly #listeners: readonly (ListenerConfig & Listener)[];
  readonly #telemetry: Telemetry;
  readonly #comparing: SharedInterval;
  /** The members and listeners of the last warning about missing listeners. */
  #missing = "";
  /** Like `#missing`, for addresses that another member advertises, too. */
  #shared = "";

  constructor(config: KafkaConfig, settings: AgentConfig, { service, clock, ...parts }: Parts) {
    const { limits } = settings;
    this.#listeners = config.listeners.map((each, at) => ({ ...each, isFirst: at === 0 }));
    this.#telemetry = parts.telemetry;
    this.server = new KafkaServer(
      {
        service,
        clock,
        packing: REAL_PACKING,
        createsTopics: settings.kafkaAutoCreateTopics,
        listenerConfig: describeListeners(config.listeners),
        sessionMs: limits["kafka-session-ms"],
      },
      {
        ...parts,
        threadsMax: settings.memory.checkThreadsMax,
        limits: {
          requestBytesMax: limits["kafka-request-bytes"],
          elementsMax: settings.memory.elementsMax,
          receiveMsMax: limits["kafka-request-ms"],
          aheadBytesMax: settings.memory.readAheadBytes,
          arrivingBytesMax: limits["kafka-arriving-bytes"],
          // Clients are slowed down before their appends would be refused.
          runningBytesMax: limits["append-bytes"] / 2,
          pipelinedMax: limits["stream-window"],
          authenticationMsMax: limits["handshake-ms"],
          idleMsMax: limits["idle-ms"],
          ageMsMax: limits["age-ms"],
        },
      },
    );
    this.#comparing = new SharedInterval(COMPARE_EVERY_MS, () => {
      this.#warnOfMissing(service);
      this.#warnOfShared(service);
    });
  }

  /** Throws a CommandError if a port cannot be opened. */
  async listen(): Promise<void> {
    for (const listener of this.#listeners) {
      const { name, host, port, advertised, hasTls } = listener;
      await this.server.listen(listener).catch(({ message, cause }: Error) => {
        const setting = name === "" ? "kafka-addr" : `kafka-listeners: ${name}`;
        throw Object.assign(new CommandError(`${setting}: ${message}`), { cause });
      });
      const where = {
        ...(name === "" ? {} : { listener: name }),
        address: `${bracketed(host)}:${port}`,
      };
      const facts = { ...where, advertised, isPlaintext: !hasTls };
      this.#telemetry.notice({ level: "info", what: "listening-for-kafka", facts });
    }
  }

  close(graceMs: number): Promise<void> {
    this.#comparing.stop();
    return this.server.close(graceMs);
  }

  /** While a member that lacks a listener leads, that listener's clients find no leader. */
  #warnOfMissing(service: LogService): void {
    const members = service.status()?.members.filter(({ isUp }) => isUp) ?? [];
    const missing = members
      .flatMap(({ id, kafkaAddress }) =>
        this.#listeners
          .filter((listener) => addressOn(listener, kafkaAddress) === null)
          .map(({ name }) => `${id} lacks ${name || "a listener"}`),
      )
      .join(", ");
    if (missing !== "" && missing !== this.#missing)
      this.#telemetry.notice({ level: "warn", what: "kafka-listener-missing", facts: { missing } });
    this.#missing = missing;
  }

  /** Clients reach only one of two members with the same address, and fail while the other leads. */
  #warnOfShared(service: LogService): void {
    const status = service.status();
    const others = status?.members.filter(({ id, isUp }) => isUp && id !== status.name) ?? [];
    const shared = others
      .flatMap(({ id, kafkaAddress }) =>
        this.#listeners
          .filter((listener) => addressOn(listener, kafkaAddress) === listener.advertised)
          .map(({ advertised }) => `${id} also advertises ${advertised}`),
      )
      .join(", ");
    if (shared !== "" && shared !== this.#shared)
      this.#telemetry.notice({ level: "warn", what: "kafka-address-shared", facts: { shared } });
    this.#shared = shared;
  }
}
