// A node's users with passwords. Kafka's listeners, gRPC and REST share them, and the cache of logins.

import { Sasl } from "../../adapters/kafka/sasl.ts";
import type { Users } from "../../adapters/kafka/users.ts";
import type { Access } from "../../api/service/access.ts";
import type { LogService } from "../../api/service/log-service.ts";
import type { RightsLease } from "../../api/service/rights/lease.ts";
import { isOnePassword } from "../../api/service/rights/validation.ts";
import { EVERY, subjectOfRule } from "../../core/entries/access.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import type { UserSurvey } from "../checkup/diagnosis.ts";
import { ANONYMOUS } from "../config/kafka-listeners.ts";
import { Reloader } from "./reload.ts";
import { readUsers } from "./users-file.ts";

export class AgentUsers {
  readonly sasl: Sasl;
  ofFile: Users = new Map();
  readonly #access: Access;
  readonly #lease: RightsLease;
  /** PERF: listing all users takes milliseconds, so the result is kept until the log changes them. */
  #listed = {
    version: undefined as unknown,
    separate: [] as string[],
    passwordless: [] as string[],
  };
  #reloader: Reloader | null = null;

  constructor({ access, rights }: LogService) {
    this.#access = access;
    this.#lease = rights.lease;
    this.sasl = new Sasl(
      () => this.ofFile,
      (name) => access.isRole(name),
      rights.lease,
    );
  }

  /** For the checkup. */
  survey(): UserSurvey {
    const view = this.#lease.views?.committed;
    const version = view?.summary();
    if (view !== undefined && this.#listed.version !== version) {
      const { credentials, rules } = view.all();
      const users = new Set(credentials.map(({ user }) => user));
      const subjects = [...new Set(rules.map(subjectOfRule))];
      this.#listed = {
        version,
        separate: [...users].filter((user) => !isOnePassword(view.credentialsOf(user))),
        passwordless: subjects.filter(
          (name) => !users.has(name) && name !== EVERY && name !== ANONYMOUS,
        ),
      };
    }
    const passwordless = this.#listed.passwordless.filter((name) => !this.ofFile.has(name));
    return {
      isSuspended: version?.mode === "suspended",
      doubled: [...this.ofFile.keys()].filter((name) => this.#access.hasUser(name)),
      separate: this.#listed.separate,
      passwordless,
      certified: passwordless.filter((name) => this.#access.certified.has(name)),
    };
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
