// TLS for the connections of clients. Each must show a certificate of the cluster's authority.
//
// This does not leave TLS to grpc-js, for two reasons. Only a tls.Server verifies the authority; a
// bare TLSSocket would accept any. And grpc-js parses the peer's certificate at every call, which
// takes 20 of its 100 us; here it is parsed once per connection.

import { constants } from "node:crypto";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import {
  createSecureContext,
  createServer,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
} from "node:tls";
import { certificatePem } from "../../client/connection/pem-certificates.ts";
import { watchTlsSocket } from "../sockets/dead-sockets.ts";
import { explainVerdict, TlsTrust } from "./tls-trust.ts";

/** Contents of PEM files. */
export interface ServerTls {
  readonly cert: Buffer | string;
  readonly key: Buffer | string;
  /** The CAs of client certificates in PEM, with the revocation list (revocations.ts). */
  readonly ca: Buffer | string;
}

export interface TlsAcceptorOptions {
  readonly tls: ServerTls;
  /** What may be spoken inside, by the names in ALPN. Default: h2. */
  readonly protocols?: string[];
  /** Also accepts clients without a certificate. One that is shown must still be valid. */
  readonly isCertificateOptional?: boolean;
  /** The timeout of the handshake. */
  readonly handshakeMsMax: number;
  /** Receives each verified connection. */
  readonly opened: (socket: TLSSocket) => void;
  /** Receives the reason why a connection was refused. */
  readonly refused: (why: string, remote: string | null) => void;
}

/**
 * A handshake takes about a millisecond of the event loop. A crowd that connects at once must leave
 * turns for heartbeats and for the clients that are connected.
 */
const HANDSHAKES_PER_TURN = 4;

export class TlsAcceptor {
  readonly #server: Server;
  readonly #trust: TlsTrust;
  readonly #waiting = new Set<Duplex>();
  /** The handshakes that began in this turn of the event loop. */
  #begun = 0;

  /** Throws an Error if the certificates are not PEM or do not belong together. */
  constructor(options: TlsAcceptorOptions) {
    const { tls, protocols = ["h2"], handshakeMsMax, opened, refused } = options;
    this.#trust = new TlsTrust(tls.ca);
    this.#server = createServer({
      ...contextOptions(tls),
      requestCert: true,
      rejectUnauthorized: false,
      ALPNProtocols: protocols.length > 0 ? protocols : undefined,
      handshakeTimeout: handshakeMsMax,
    });
    this.#server.on("secureConnection", (socket) => {
      socket.on("error", () => socket.destroy());
      const certificate = socket.getPeerCertificate();
      const isExempt = options.isCertificateOptional === true && certificate.raw === undefined;
      const why = isExempt ? null : this.#trust.whyUntrusted(socket);
      if (why !== null) {
        refused(`TLS handshake failed: ${why}`, remoteOf(socket));
        socket.destroy();
        return;
      }
      socket.getPeerCertificate = (() => certificate) as TLSSocket["getPeerCertificate"];
      this.#trust.watch(socket, (why) => {
        refused(why, remoteOf(socket));
        socket.destroy();
      });
      watchTlsSocket(socket);
      opened(socket);
    });
    this.#server.on("tlsClientError", (error, socket) => {
      refused(`TLS handshake failed: ${whyRefused(error, socket)}`, remoteOf(socket));
      socket.destroy();
    });
  }

  /**
   * Replaces the certificates for new connections, and closes open ones whose certificate is
   * revoked. Throws like the constructor, and then changes nothing.
   */
  replace(tls: ServerTls): void {
    const options = contextOptions(tls);
    createSecureContext(options);
    this.#trust.replace(tls.ca);
    this.#server.setSecureContext(options);
  }

  /** Takes a connection from which nothing has been read, or to which it was put back. */
  take(socket: Duplex): void {
    // Node.js remembers the address from now on, also when the client has hung up.
    void (socket as Partial<Socket>).remoteAddress;
    this.#waiting.add(socket);
    this.#beginHandshakes();
  }

  #beginHandshakes(): void {
    for (const socket of this.#waiting) {
      if (this.#begun === HANDSHAKES_PER_TURN) return;
      this.#waiting.delete(socket);
      if (socket.destroyed) continue;
      if (this.#begun++ === 0) {
        setImmediate(() => {
          this.#begun = 0;
          this.#beginHandshakes();
        });
      }
      this.#server.emit("connection", socket);
    }
  }
}

/** A TLS socket without a connection no longer knows the address, but the one below it does. */
function remoteOf(socket: TLSSocket): string | null {
  return socket.remoteAddress ?? tcpOf(socket).remoteAddress ?? null;
}

/** The connection as it was accepted: the one below a TLS socket, or else the socket itself. */
export function tcpOf(socket: Socket): Socket {
  return (socket as { readonly _parent?: Socket | null })._parent ?? socket;
}

/** Why a handshake failed: the certificate's error if there is one, or OpenSSL's reason. */
export function whyRefused(error: HandshakeError, socket: TLSSocket): string {
  // A code such as CERT_HAS_EXPIRED, despite the types.
  const verdict: unknown = socket.authorizationError;
  if (typeof verdict === "string" && verdict !== "") return explainVerdict(verdict);
  if (error.code === "ERR_SSL_HTTP_REQUEST") return "it speaks HTTP without TLS";
  // The message has also the functions and lines of OpenSSL's source.
  return error.reason ?? error.message;
}

type HandshakeError = Error & { readonly code?: string; readonly reason?: string };

/**
 * No session tickets: a resumed session would skip the check of a certificate that has expired or
 * whose authority was removed.
 */
export function contextOptions({ ca, cert, key }: ServerTls): SecureContextOptions {
  const secureOptions = constants.SSL_OP_NO_TICKET;
  return {
    ca: certificatePem(ca),
    cert: certificatePem(cert),
    key,
    minVersion: "TLSv1.2",
    secureOptions,
  };
}
