// Who a connection's client is, and the APIs that it may call before that is known: ApiVersions and
// SASL. A client is known by its certificate or by a password.

import type { Login } from "../../service/caller.ts";
import { ApiVersions, SaslAuthenticate, SaslHandshake } from "../protocol/cluster-apis.ts";
import { ERROR } from "../protocol/error-codes.ts";
import type { Api, ResponseOf } from "../protocol/schema.ts";
import { FEATURES } from "./admin/features.ts";
import { isLibrdkafka } from "./client-kinds.ts";
import { awaitLeader } from "./cluster.ts";
import { type ApiHandler, Disconnect, serve } from "./handler.ts";
import type { Passwords, SaslExchange } from "./passwords.ts";
import { forAnyone } from "./rights.ts";

const SOFTWARE_NAME = /^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?$/;
const SOFTWARE_LENGTH_MAX = 200;
const USERS_UNCONFIRMED = "this member cannot confirm that its users are current";

export class KafkaSession {
  /** Null until the client is authenticated. */
  subject: string | null;
  /** Why authentication failed. The connection closes once the response is sent. */
  failure: { readonly why: string; readonly user: string | null } | null = null;
  /** After version 0 of the handshake, tokens travel in frames without a header. */
  expectsBareToken = false;
  /** See `Call.software`. */
  software = "";
  readonly #passwords: Passwords | null;
  readonly #host: string;
  readonly #handlers: ReadonlyMap<number, ApiHandler>;
  #exchange: SaslExchange | null = null;
  #login: Login | null = null;

  readonly #own: readonly ApiHandler[] = [
    serve(ApiVersions, forAnyone(), ({ clientSoftwareName, clientSoftwareVersion }, call) => {
      const isNamed = [clientSoftwareName, clientSoftwareVersion].every((text) =>
        SOFTWARE_NAME.test(text),
      );
      if (call.version >= 3 && !isNamed) return { errorCode: ERROR.invalidRequest };
      if (isNamed)
        this.software = `${clientSoftwareName} ${clientSoftwareVersion}`.slice(
          0,
          SOFTWARE_LENGTH_MAX,
        );
      const apis = [...this.#own, ...this.#handlers.values()].map(({ api }) => api);
      const response = { apiKeys: versionsOf(apis.sort((a, b) => a.key - b.key)), ...FEATURES };
      if (!isLibrdkafka({ ...call, software: this.software })) return response;
      // librdkafka retries Metadata only at the same broker, and a consumer then waits five minutes
      // to join its group. So a member that could not answer must not look usable.
      return awaitLeader(call).then((disconnect) => disconnect ?? response);
    }),
    serve(SaslHandshake, forAnyone(), async ({ mechanism }, { version }) => {
      // kafkajs, which sends no name, retries a closed connection only up to this step.
      if (this.software === "" && (await this.#passwords?.isCurrent()) === false)
        return new Disconnect(USERS_UNCONFIRMED);
      return this.#handshake(mechanism, version);
    }),
    serve(SaslAuthenticate, forAnyone(), ({ authBytes }) => this.authenticate(authBytes)),
  ];

  constructor(
    { subject, host }: { readonly subject: string | null; readonly host: string },
    passwords: Passwords | null,
    handlers: ReadonlyMap<number, ApiHandler>,
  ) {
    this.subject = subject;
    this.#host = host;
    this.#passwords = passwords;
    this.#handlers = handlers;
  }

  get login(): Login | null {
    return this.#login;
  }

  get isLoggingIn(): boolean {
    return this.#exchange !== null && this.#login === null;
  }

  get isRevoked(): boolean {
    return this.#login?.isRevoked() === true;
  }

  /** Undefined for an API that is not served, or not yet to this client. */
  handlerOf(key: number): ApiHandler | undefined {
    const handler = this.subject === null ? undefined : this.#handlers.get(key);
    return handler ?? this.#own.find(({ api }) => api.key === key);
  }

  #handshake(mechanism: string, version: number): ResponseOf<typeof SaslHandshake> {
    if (this.#passwords === null || this.#exchange !== null)
      return { errorCode: ERROR.illegalSaslState };
    const { mechanisms } = this.#passwords;
    if (!mechanisms.includes(mechanism)) {
      this.failure = { why: `the SASL mechanisms are ${mechanisms.join(", ")}`, user: null };
      return { errorCode: ERROR.unsupportedSaslMechanism, mechanisms };
    }
    // From here on only the password counts, even if the client has a certificate.
    this.subject = null;
    this.#exchange = this.#passwords.begin(mechanism, this.#host);
    this.expectsBareToken = version === 0;
    return { mechanisms };
  }

  async authenticate(token: Uint8Array): Promise<ResponseOf<typeof SaslAuthenticate> | Disconnect> {
    if (this.#exchange === null || this.#login !== null) {
      return { errorCode: ERROR.illegalSaslState, errorMessage: "no SASL exchange is in progress" };
    }
    const step = await this.#exchange(token);
    // Clients take every error of SASL as final, but they connect again.
    if (step.kind === "busy")
      return new Disconnect(
        step.isBehind ? USERS_UNCONFIRMED : "too many passwords wait for their check",
      );
    if (step.kind === "refused") {
      this.failure = step;
      const errorMessage = "Authentication failed: wrong user name or password";
      return { errorCode: ERROR.saslAuthenticationFailed, errorMessage };
    }
    if (step.kind === "accepted") {
      this.#login = step.login;
      this.subject = step.login.user;
      this.expectsBareToken = false;
    }
    return { authBytes: step.token };
  }
}

export function versionsOf(apis: readonly Api[]): ResponseOf<typeof ApiVersions>["apiKeys"] {
  return apis.map(({ key, versions: [min, max], announcedSince = min }) => {
    return { apiKey: key, minVersion: announcedSince, maxVersion: max };
  });
}
