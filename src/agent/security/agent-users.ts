// A node's users with passwords. Kafka's listeners, gRPC and REST share them, and the cache of logins.

import { Sasl } from "../../adapters/kafka/sasl.ts";
import type { Users } from "../../adapters/kafka/users.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Access } from "../../service/access.ts";
import type { LogService } from "../../service/log-service.ts";
import { Reloader } from "./reload.ts";
import { readUsers } from "./users-file.ts";

export class AgentUsers {
  readonly sasl: Sasl;
  ofFile: Users = new Map();
  readonly #access: Access;
  #reloader: Reloader | null = null;

  constructor({ access, rights }: LogService) {
    this.#access = access;
    this.sasl = new Sasl(
      () => this.ofFile,
      (name) => access.isRole(name),
      rights.lease,
    );
  }

  /** Reads the file now, and whenever it changes. Throws a CommandError. */
  watch(file: string, telemetry: Telemetry): void {
    const load = (): string => {
      this.ofFile = readUsers(file, "kafka-users-file");
      this.#access.fileUsers = this.ofFile;
      return `${this.ofFile.size} users`;
    };
    load();
    this.#reloader = new Reloader(telemetry, [
      { what: "users", files: [file], reload: async () => load() },
    ]);
  }

  close(): void {
    this.#reloader?.close();
  }
}
