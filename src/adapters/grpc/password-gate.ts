// Checks the password of a gRPC call before its body is read, and ends the streams of users whose
// password has changed.

import type { IncomingHttpHeaders, ServerHttp2Stream } from "node:http2";
import { type Metadata, status as Status } from "@grpc/grpc-js";
import type { Login } from "../../api/service/caller.ts";
import { type Fault, isFault } from "../../core/base/faults.ts";
import { NO_PASSWORD, type PasswordLogins } from "../sockets/password-logins.ts";
import { type Arrivals, afterEachChunk, TOO_MUCH_ARRIVES } from "./arrivals.ts";
import type { BegunCall } from "./grpc-interceptor.ts";
import { grpcStatusOf, type SentStatus } from "./grpc-status.ts";

/** Not UNAUTHENTICATED, which would say that the appends in flight were refused. */
const REVOKED = {
  code: Status.UNAVAILABLE,
  details: "the user was removed or has a new password: log in again",
};

const loginsOfCalls = new WeakMap<Metadata, Login>();

/** The login of a call that has passed the gate with a password. */
export function loginOf(metadata: Metadata): Login | null {
  return loginsOfCalls.get(metadata) ?? null;
}

export class PasswordGate {
  readonly logins: PasswordLogins;
  readonly #arrivals: Arrivals;
  readonly #verdicts = new WeakMap<ServerHttp2Stream, Login | Fault>();
  readonly #streams = new Map<BegunCall, Login>();

  constructor(logins: PasswordLogins, arrivals: Arrivals) {
    this.logins = logins;
    this.#arrivals = arrivals;
  }

  /** Calls `begin` once there is a verdict, unless the stream has closed by then. */
  check(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, begin: () => void): void {
    const verdict =
      stream.session && this.logins.check(stream.session.socket, headers.authorization);
    // Watchers see the headers.
    headers.authorization = undefined;
    if (verdict instanceof Promise) {
      this.#wait(stream, verdict, begin);
      return;
    }
    if (verdict) this.#verdicts.set(stream, verdict);
    begin();
  }

  /** The client may fill the stream's window meanwhile, so those bytes count as arriving. */
  #wait(stream: ServerHttp2Stream, later: Promise<Login | Fault>, begin: () => void): void {
    let isWaiting = true;
    const decide = (verdict: Login | Fault): void => {
      if (!isWaiting) return;
      isWaiting = false;
      this.#arrivals.remove(arriving);
      this.#verdicts.set(stream, verdict);
      if (stream.destroyed || stream.closed) setImmediate(() => stream.destroy());
      else begin();
    };
    const arriving = {
      get heldBytes(): number {
        return stream.readableLength;
      },
      refuse: () => decide(TOO_MUCH_ARRIVES),
    };
    afterEachChunk(stream, () => isWaiting && this.#arrivals.update(arriving));
    void later.then(decide);
  }

  /** The guard of all calls. One without a certificate needs a login, whatever the rules allow. */
  refusalOf(begun: BegunCall): SentStatus | null {
    const { call, stream, metadata } = begun;
    if (call.getAuthContext().sslPeerCertificate !== undefined) return null;
    const verdict = (stream && this.#verdicts.get(stream)) ?? NO_PASSWORD;
    if (isFault(verdict)) return grpcStatusOf(verdict);
    loginsOfCalls.set(metadata, verdict);
    if (begun.endStream === undefined) return null;
    this.#streams.set(begun, verdict);
    stream?.once("close", () => this.#streams.delete(begun));
    return null;
  }

  /** Call it several times a second. */
  endRevoked(): void {
    for (const [call, login] of this.#streams) {
      if (!login.isRevoked()) continue;
      this.#streams.delete(call);
      call.endStream?.(REVOKED);
    }
  }
}
