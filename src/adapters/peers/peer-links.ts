// The Network port over TCP: dials and accepts links to peers, with TLS if there are certificates.
// src/core/node/links/links.ts decides which peers to dial and which identity may speak for a member.
//
// A connection begins with the byte 0x01, before TLS, by which port-mux.ts tells it from gRPC. Both
// ends must show a certificate of the configured authority. On the accepting side a tls.Server that
// never listens does the handshake, because a bare TLSSocket would accept a certificate of any
// authority.

import { connect, type Socket } from "node:net";
import {
  connect as connectTls,
  createSecureContext,
  createServer,
  type SecureContext,
  type Server,
  TLSSocket,
} from "node:tls";
import { splitHostPort } from "../../core/base/address.ts";
import { assert } from "../../core/base/assert.ts";
import type { LinkId, NodeId } from "../../core/base/ids.ts";
import type { Lane, Network, NetworkInbox } from "../../core/ports/network.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { SharedInterval } from "../shared-interval.ts";
import { lookup } from "../sockets/name-lookups.ts";
import { RefusalLog } from "../sockets/refusal-log.ts";
import { contextOptions, whyRefused } from "../tls/tls-acceptor.ts";
import { TlsTrust } from "../tls/tls-trust.ts";
import { identityOf } from "./peer-identity.ts";
import { type LinkLimits, PeerLink } from "./peer-link.ts";

/** The first byte of a peer's connection. gRPC begins with 0x16 (TLS) or "P" (HTTP/2). */
export const PEER_BYTE = 0x01;

/** PEM texts: the authority for both directions, and this node's own certificate and key. */
export interface PeerCertificates {
  readonly ca: string | Buffer;
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
}

export interface PeerLinksOptions extends LinkLimits {
  /** Null for plaintext: every identity is null then. */
  readonly certificates: PeerCertificates | null;
  readonly telemetry: Telemetry;
  /** The timeout for connecting, including TLS. */
  readonly dialMsMax?: number;
  /** The timeout for the TLS handshake of an accepted connection. */
  readonly handshakeMsMax?: number;
  /** The limit of accepted connections. */
  readonly acceptedMax?: number;
  /** How often a dialed link sends a keep-alive. */
  readonly keepAliveMs?: number;
  /** A link that receives nothing for this long is closed. */
  readonly idleMsMax?: number;
}

const DEFAULTS = {
  dialMsMax: 4000,
  handshakeMsMax: 5000,
  acceptedMax: 256,
  keepAliveMs: 1000,
  idleMsMax: 5000,
};

/** TCP's own keep-alive, for links that do not read at the moment. */
const TCP_KEEP_ALIVE_MS = 15_000;
/** How long a refused connection may take to close. */
const CLOSE_MS = 1000;

interface Dialing {
  readonly link: LinkId;
  /** The TLS socket, once there is one: the socket below must not be destroyed during its events. */
  socket: Socket;
  readonly timer: NodeJS.Timeout;
}

interface Handshake {
  readonly socket: Socket;
  /** Why the connection was refused, for the log. */
  why: string;
}

export class PeerLinks implements Network {
  readonly #options: Required<PeerLinksOptions>;
  readonly #refusals: RefusalLog;
  readonly #dialing = new Map<LinkId, Dialing>();
  readonly #links = new Map<LinkId, PeerLink>();
  /** Accepted sockets that are still open. */
  readonly #accepted = new Set<Socket>();
  /** Connections whose TLS handshake is not complete, by remote address, oldest first. */
  readonly #handshakes = new Map<string, Handshake>();
  readonly #tlsServer: Server | null;
  #dialContext: SecureContext | null = null;
  readonly #trust: TlsTrust;
  readonly #interval: SharedInterval;
  #checkedMs: number;
  #inbox: NetworkInbox | null = null;
  #isClosed = false;

  /** Throws an Error if the certificates are not PEM or do not belong together. */
  constructor(options: PeerLinksOptions) {
    this.#options = { ...DEFAULTS, ...options };
    this.#refusals = new RefusalLog(options.telemetry);
    this.#trust = new TlsTrust(options.certificates?.ca ?? "");
    this.#tlsServer = options.certificates === null ? null : this.#serveTls(options.certificates);
    this.#checkedMs = performance.now();
    const dueInMs = (): number => (this.#links.size > 0 ? 0 : Infinity);
    this.#interval = new SharedInterval(
      this.#options.keepAliveMs,
      () => this.#checkLinks(),
      dueInMs,
    );
  }

  attach(inbox: NetworkInbox): void {
    assert(this.#inbox === null, "a network has one inbox");
    this.#inbox = inbox;
  }

  /** Applies to new connections; open links end if they are revoked. Throws like the constructor. */
  replaceCertificates(certificates: PeerCertificates): void {
    assert(this.#tlsServer !== null, "plaintext links have no certificates to replace");
    const context = contextOptions(certificates);
    this.#dialContext = createSecureContext(context);
    this.#tlsServer.setSecureContext(context);
    this.#trust.replace(certificates.ca);
  }

  dial(link: LinkId, _peer: NodeId, address: string, _lane: Lane): void {
    assert(!this.#dialing.has(link) && !this.#links.has(link), "a link id is used once", link);
    if (this.#isClosed) return;
    const target = parseAddress(address);
    if (target === null) {
      const why = `${address} is not an address: expected host:port`;
      setImmediate(() => this.#attached().linkClosed(link, why));
      return;
    }
    const socket = connect({
      ...target,
      lookup,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: TCP_KEEP_ALIVE_MS,
    });
    const { dialMsMax } = this.#options;
    const slow = `no connection to ${address} within ${dialMsMax} ms`;
    const timer = setTimeout(() => this.#giveUp(dialing, slow), dialMsMax);
    const dialing: Dialing = { link, socket, timer };
    this.#dialing.set(link, dialing);
    socket.on("error", (error) => this.#giveUp(dialing, error.message));
    socket.on("close", () => this.#giveUp(dialing, `${address} closed the connection`));
    socket.once("connect", () => this.#startTls(dialing, address));
  }

  send(link: LinkId, parts: readonly Uint8Array[]): boolean {
    return this.#links.get(link)?.send(parts) ?? false;
  }

  /** Unsent bytes of a link. */
  unsentBytes(link: LinkId): number {
    return this.#links.get(link)?.unsentBytes ?? 0;
  }

  close(link: LinkId, _why: string): void {
    const dialing = this.#dialing.get(link);
    if (dialing !== undefined) {
      this.#forgetDialing(dialing);
      dialing.socket.destroy();
    }
    const open = this.#links.get(link);
    if (open !== undefined) {
      this.#links.delete(link);
      open.close();
    }
  }

  /** Takes over a connection whose first byte, PEER_BYTE, has been read. */
  accept(socket: Socket): void {
    // The TLS socket on top reports errors. Without a listener this one would throw.
    socket.on("error", () => undefined);
    const remote = remoteOf(socket);
    if (this.#isClosed || !this.#hasRoom()) {
      socket.destroy();
      const why = `more than ${this.#options.acceptedMax} peer connections`;
      if (!this.#isClosed) this.#refusals.warn("peer-connection-refused", { remote, why });
      return;
    }
    socket.setNoDelay(true);
    socket.setKeepAlive(true, TCP_KEEP_ALIVE_MS);
    this.#accepted.add(socket);
    socket.on("close", () => this.#accepted.delete(socket));
    if (this.#tlsServer === null) {
      this.#open(this.#attached().nextLinkId(), socket, false, null);
    } else {
      const why = "the connection ended before its certificate was accepted";
      this.#handshakes.set(remote, { socket, why });
      socket.on("close", () => this.#logUnlessVerified(remote));
      this.#tlsServer.emit("connection", socket);
    }
  }

  /** Closes all connections at once, without calls to the inbox. */
  closeAll(): void {
    this.#isClosed = true;
    this.#interval.stop();
    for (const dialing of [...this.#dialing.values()]) {
      this.#forgetDialing(dialing);
      dialing.socket.destroy();
    }
    for (const link of this.#links.values()) link.destroy();
    this.#links.clear();
    for (const socket of this.#accepted) socket.destroy();
  }

  /**
   * At the limit, closes the oldest connection that has shown no certificate: members do that at
   * once.
   */
  #hasRoom(): boolean {
    if (this.#accepted.size < this.#options.acceptedMax) return true;
    const [first] = this.#handshakes;
    if (first === undefined) return false;
    const [remote, oldest] = first;
    oldest.why = `more than ${this.#options.acceptedMax} peer connections`;
    this.#logUnlessVerified(remote);
    this.#accepted.delete(oldest.socket);
    oldest.socket.destroy();
    return true;
  }

  #serveTls(certificates: PeerCertificates): Server {
    const context = contextOptions(certificates);
    this.#dialContext = createSecureContext(context);
    const handshakeTimeout = this.#options.handshakeMsMax;
    const proof = { requestCert: true, rejectUnauthorized: false, handshakeTimeout };
    const server = createServer({ ...context, ...proof });
    server.on("secureConnection", (socket) => this.#verify(socket));
    server.on("tlsClientError", (error, socket) => {
      const handshake = this.#handshakes.get(remoteOf(socket));
      if (handshake !== undefined) handshake.why = whyRefused(error, socket);
      socket.destroy();
    });
    return server;
  }

  #verify(socket: TLSSocket): void {
    const remote = remoteOf(socket);
    const why = this.#trust.whyUntrusted(socket);
    if (why !== null) {
      const handshake = this.#handshakes.get(remote);
      if (handshake !== undefined) handshake.why = why;
      socket.destroy();
      return;
    }
    this.#handshakes.delete(remote);
    if (this.#isClosed) socket.destroy();
    else this.#open(this.#attached().nextLinkId(), socket, false, identityOf(socket));
  }

  #logUnlessVerified(remote: string): void {
    const handshake = this.#handshakes.get(remote);
    this.#handshakes.delete(remote);
    if (handshake === undefined || this.#isClosed) return;
    this.#refusals.warn("peer-connection-refused", { remote, why: handshake.why });
  }

  /** Sends PEER_BYTE, then starts TLS. */
  #startTls(dialing: Dialing, address: string): void {
    dialing.socket.write(Uint8Array.of(PEER_BYTE));
    if (this.#dialContext === null) {
      this.#dialed(dialing, dialing.socket, null);
      return;
    }
    const secure = connectTls({
      socket: dialing.socket,
      secureContext: this.#dialContext,
      rejectUnauthorized: false,
      // whyUntrusted checks the authority, and src/core/node/links/links.ts which member the certificate
      // names.
      checkServerIdentity: () => undefined,
    });
    dialing.socket = secure;
    secure.on("error", (error) => this.#giveUp(dialing, `${address}: ${error.message}`));
    secure.on("close", () => this.#giveUp(dialing, `${address} closed the connection`));
    secure.once("secureConnect", () => {
      const why = this.#trust.whyUntrusted(secure);
      if (why === null) this.#dialed(dialing, secure, identityOf(secure));
      else this.#refuseDialed(dialing, secure, `${address}: ${why}`);
    });
  }

  /** Ends the connection in order, so that the other end gets our certificate and can log it. */
  #refuseDialed(dialing: Dialing, secure: TLSSocket, why: string): void {
    if (this.#dialing.get(dialing.link) !== dialing) return;
    this.#forgetDialing(dialing);
    secure.end();
    const timer = setTimeout(() => secure.destroy(), CLOSE_MS);
    secure.once("close", () => clearTimeout(timer));
    secure.resume();
    this.#refusals.warn("peer-refused", { why });
    this.#attached().linkClosed(dialing.link, why);
  }

  #dialed(dialing: Dialing, socket: Socket, identity: readonly string[] | null): void {
    if (this.#dialing.get(dialing.link) !== dialing) return;
    this.#forgetDialing(dialing);
    this.#open(dialing.link, socket, true, identity);
  }

  #giveUp(dialing: Dialing, why: string): void {
    if (this.#dialing.get(dialing.link) !== dialing) return;
    this.#forgetDialing(dialing);
    dialing.socket.destroy();
    this.#attached().linkClosed(dialing.link, why);
  }

  #forgetDialing(dialing: Dialing): void {
    clearTimeout(dialing.timer);
    this.#dialing.delete(dialing.link);
  }

  #open(id: LinkId, socket: Socket, isDialed: boolean, identity: readonly string[] | null): void {
    const inbox = this.#attached();
    const link = new PeerLink(socket, isDialed, this.#options, {
      frame: (frame) => inbox.linkFrame(id, frame),
      closed: (why) => {
        this.#links.delete(id);
        inbox.linkClosed(id, why);
      },
    });
    this.#links.set(id, link);
    if (socket instanceof TLSSocket) {
      this.#trust.watch(socket, (why) => {
        this.#refusals.warn("peer-refused", { why });
        link.fail(why);
      });
    }
    this.#interval.wake();
    inbox.linkOpened(id, isDialed, identity, isDialed ? undefined : remoteOf(socket));
    link.listen();
  }

  #checkLinks(): void {
    const { keepAliveMs, idleMsMax } = this.#options;
    const nowMs = performance.now();
    // A late timer means that this process was paused. What the peers sent meanwhile is still in
    // the sockets.
    const wasPaused = nowMs - this.#checkedMs > 2 * keepAliveMs;
    this.#checkedMs = nowMs;
    for (const link of this.#links.values()) {
      if (wasPaused) link.receivedMs = nowMs;
      const idleMs = Math.floor(nowMs - link.receivedMs);
      if (idleMs > idleMsMax && !link.isPaused) {
        link.fail(`nothing received from the peer for ${idleMs} ms`);
      } else if (link.isDialed || link.isPaused || idleMs <= keepAliveMs) {
        // A link that does not read cannot return keep-alives, so it sends its own. So does one that is
        // receiving: the peer's keep-alives may wait behind a large frame.
        link.sendKeepAlive();
      }
    }
  }

  #attached(): NetworkInbox {
    assert(this.#inbox !== null, "a network delivers to its inbox: attach one first");
    return this.#inbox;
  }
}

/** Parses `host:port` or `[address]:port` (IPv6). Null for anything else. */
export function parseAddress(text: string): { host: string; port: number } | null {
  const parts = splitHostPort(text, 0);
  return parts === null || parts.port === 0 ? null : parts;
}

function remoteOf(socket: Socket): string {
  return `${socket.remoteAddress ?? "?"}:${socket.remotePort ?? "?"}`;
}
