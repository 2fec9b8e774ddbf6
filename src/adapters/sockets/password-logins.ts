// Logins with a password on gRPC and REST, by HTTP's Basic scheme (RFC 7617) over TLS. Each call
// carries its password, because a proxy may use one connection for several users.

import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { SaslStep } from "../../api/kafka/broker/passwords.ts";
import type { Login } from "../../api/service/caller.ts";
import { BUSY_RETRY_MS } from "../../api/service/in-flight.ts";
import type { Fault } from "../../core/base/faults.ts";
import { hasPlace } from "../kafka/hash-queue.ts";
import type { Sasl } from "../kafka/sasl.ts";
import { tcpOf } from "../tls/tls-acceptor.ts";
import type { RefusalLog } from "./refusal-log.ts";

export type PasswordCheck = Pick<Sasl, "verify">;

export const NO_PASSWORD: Fault = {
  code: "unauthenticated",
  what: "expected a client certificate, or a user and password in the header `authorization: Basic ...`",
};
const WRONG_PASSWORD: Fault = { code: "unauthenticated", what: "wrong user name or password" };
const BUSY: Fault = {
  code: "overloaded",
  what: "too many logins wait for their check",
  retryAfterMs: BUSY_RETRY_MS,
};

interface Connection {
  readonly host: string;
  /** Null after the first login. */
  loggedIn: (() => void) | null;
}

export class PasswordLogins {
  readonly #passwords: PasswordCheck;
  readonly #refusals: RefusalLog;
  readonly #loginMsMax: number;
  /** The connections without a certificate, by their TCP socket. */
  readonly #connections = new WeakMap<Socket, Connection>();
  /** Calls that wait for a verdict. Each holds some memory, even if they share one hash. */
  readonly #waitingByHost = new Map<string, number>();
  #waiting = 0;

  constructor(passwords: PasswordCheck, refusals: RefusalLog, loginMsMax: number) {
    this.#passwords = passwords;
    this.#refusals = refusals;
    this.#loginMsMax = loginMsMax;
  }

  /** False if the connection has a certificate. Any other is closed unless a call logs in soon. */
  awaitsLogin(socket: TLSSocket, loggedIn?: () => void): boolean {
    if (socket.getPeerCertificate().raw !== undefined) return false;
    const timer = setTimeout(() => socket.destroy(), this.#loginMsMax).unref();
    socket.once("close", () => clearTimeout(timer));
    this.#connections.set(tcpOf(socket), {
      host: socket.remoteAddress ?? "",
      loggedIn: () => {
        clearTimeout(timer);
        // It may close the socket, which is not safe while Node.js parses its bytes.
        if (loggedIn !== undefined) setImmediate(loggedIn);
      },
    });
    return true;
  }

  /** Null if the connection has a certificate: that wins over a header which a proxy passed on. */
  check(socket: Socket, header = ""): Login | Fault | Promise<Login | Fault> | null {
    const connection = this.#connections.get(tcpOf(socket));
    if (connection === undefined) return null;
    const [, encoded = ""] = /^Basic +([\w+/=]{1,8192})$/i.exec(header) ?? [];
    const [, name, password] =
      /^([^:]+):([^\0]+)$/.exec(Buffer.from(encoded, "base64").toString()) ?? [];
    if (name === undefined || password === undefined)
      return this.#refuse(connection, null, "neither a certificate nor a password", NO_PASSWORD);
    // The scheme allows no colon in a name.
    const step = this.#passwords.verify(name.replace(/%3A/gi, ":"), password, connection.host);
    return step instanceof Promise ? this.#wait(connection, step) : this.#outcome(connection, step);
  }

  #wait(connection: Connection, step: Promise<SaslStep>): Fault | Promise<Login | Fault> {
    const { host } = connection;
    if (!hasPlace(this.#waitingByHost.get(host) ?? 0, this.#waiting))
      return this.#refuse(connection, null, "too many logins wait", BUSY);
    this.#count(host, 1);
    return step.then((last) => {
      this.#count(host, -1);
      return this.#outcome(connection, last);
    });
  }

  #count(host: string, change: number): void {
    const count = (this.#waitingByHost.get(host) ?? 0) + change;
    if (count === 0) this.#waitingByHost.delete(host);
    else this.#waitingByHost.set(host, count);
    this.#waiting += change;
  }

  #outcome(connection: Connection, step: SaslStep): Login | Fault {
    if (step.kind === "refused")
      return this.#refuse(connection, step.user, step.why, WRONG_PASSWORD);
    if (step.kind === "busy" && step.isBehind)
      return { code: "not-serving", state: "rights-unconfirmed" };
    if (step.kind !== "accepted") return BUSY;
    connection.loggedIn?.();
    connection.loggedIn = null;
    return step.login;
  }

  #refuse({ host }: Connection, subject: string | null, why: string, fault: Fault): Fault {
    this.#refusals.warn("login-refused", { remote: host, subject, why });
    return fault;
  }
}
