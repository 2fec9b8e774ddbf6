// Implements the GossipNetwork port with a UDP and a TCP socket on the same port. Simulations use
// sim/world/sim-gossip-network.ts instead.

import { createSocket, type RemoteInfo, type Socket as UdpSocket } from "node:dgram";
import { connect, createServer, type Server, type Socket } from "node:net";

import { type Address, describeAddress, describeIp } from "../../core/base/address.ts";
import { assert } from "../../core/base/assert.ts";
import { type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";
import type { StreamId } from "../../core/base/ids.ts";
import { parseIp } from "../../core/base/parse-ip.ts";
import type { GossipInbox, GossipNetwork } from "../../core/ports/gossip.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { RefusalLog } from "../sockets/refusal-log.ts";

export interface GossipSocketsOptions {
  /** Port 0 picks one that is free for both UDP and TCP. */
  readonly bind: Address;
  readonly telemetry: Telemetry;
  /** Datagrams that the system has not sent yet; further ones are dropped. */
  readonly packetsUnsentMax?: number;
  /** Open connections from other members; further ones are refused. */
  readonly acceptedMax?: number;
  /** Bytes that wait to be sent on one stream; a stream with more is closed. */
  readonly streamBytesUnsentMax?: number;
}

const DEFAULTS = {
  packetsUnsentMax: 1024,
  acceptedMax: 128,
  streamBytesUnsentMax: 16 << 20,
};

/** Holds a burst of packets while the host is busy. The system may grant less. */
const RECEIVE_BYTES = 2 << 20;
/**
 * How long a closed stream may be idle, and how long it may live, while its last bytes are sent.
 */
const LINGER_IDLE_MS = 5000;
const LINGER_MS_MAX = 30_000;
/** A port that is free for TCP may be in use for UDP; then others are tried. */
const FREE_PORT_TRIES = 20;

interface Stream {
  readonly socket: Socket;
  isOpen: boolean;
  /** The inbox was notified of the end. */
  isEnded: boolean;
  /** The reason given to the inbox. */
  why: string;
}

export class GossipSockets implements GossipNetwork {
  readonly address: Address;
  readonly #options: Required<GossipSocketsOptions>;
  readonly #server: Server;
  readonly #udp: UdpSocket;
  readonly #refusals: RefusalLog;
  readonly #streams = new Map<StreamId, Stream>();
  /** All TCP sockets that are not destroyed yet, also those of closed streams. */
  readonly #sockets = new Set<Socket>();
  #accepted = 0;
  #packetsUnsent = 0;
  #inbox: GossipInbox | null = null;
  #isClosed = false;

  private constructor(options: Required<GossipSocketsOptions>, server: Server, udp: UdpSocket) {
    this.#options = options;
    this.#server = server;
    this.#udp = udp;
    this.#refusals = new RefusalLog(options.telemetry);
    this.address = { ip: options.bind.ip, port: udp.address().port };
    server.on("connection", (socket) => this.#accept(socket));
    server.on("error", (error) => this.#reportError("tcp", error));
    udp.on("message", (bytes, from) => this.#packet(bytes, from));
    udp.on("error", (error) => this.#reportError("udp", error));
  }

  /** Resolves when both sockets listen; rejects with an error that says what to do. */
  static async open(options: GossipSocketsOptions): Promise<GossipSockets> {
    const { bind } = options;
    for (let tries = 1; ; tries++) {
      const server = createServer({ allowHalfOpen: true, noDelay: true });
      const udp = createSocket({ type: familyOf(bind), lookup: skipLookup });
      try {
        const port = await listen(server, bind);
        await bindUdp(udp, { ip: bind.ip, port });
        udp.setRecvBufferSize(RECEIVE_BYTES);
        return new GossipSockets({ ...DEFAULTS, ...options }, server, udp);
      } catch (error) {
        server.close();
        udp.close();
        // On a machine without IPv6, all addresses are those of IPv4.
        if (
          (error as NodeJS.ErrnoException).code === "EAFNOSUPPORT" &&
          describeIp(bind.ip) === "::"
        )
          return GossipSockets.open({
            ...options,
            bind: { ...bind, ip: freeze(new Uint8Array(4)) },
          });
        if (bind.port === 0 && tries < FREE_PORT_TRIES) continue;
        const what = error instanceof Error ? error.message : String(error);
        const remedy = "free that port for UDP and TCP, or choose another address";
        throw new Error(`gossip cannot listen on ${describeAddress(bind)} (${what}): ${remedy}`);
      }
    }
  }

  attach(inbox: GossipInbox): void {
    assert(this.#inbox === null, "only one inbox can be attached");
    this.#inbox = inbox;
  }

  sendPacket(to: Address, bytes: FrozenBytes): void {
    if (this.#isClosed) return;
    if (this.#packetsUnsent >= this.#options.packetsUnsentMax) {
      this.#listening().overflowed(to, "queue-full");
      return;
    }
    this.#packetsUnsent++;
    this.#udp.send(bytes, to.port, this.#hostOf(to), (error) => {
      this.#packetsUnsent--;
      if (error === null || this.#isClosed) return;
      const facts = { to: describeAddress(to), bytes: bytes.length, error: error.message };
      this.#refusals.warn("gossip-packet-not-sent", facts);
    });
  }

  dial(streamId: StreamId, to: Address): void {
    if (this.#isClosed) return;
    const host = this.#hostOf(to);
    const socket = connect({ host, port: to.port, noDelay: true, allowHalfOpen: true });
    const stream = this.#adopt(streamId, socket, false);
    socket.once("connect", () => {
      if (!this.#isActive(streamId, stream)) return;
      stream.isOpen = true;
      this.#listening().streamOpened(streamId, to, true);
    });
  }

  write(streamId: StreamId, bytes: FrozenBytes): void {
    const stream = this.#streams.get(streamId);
    if (stream === undefined || !stream.isOpen || bytes.length === 0) return;
    stream.socket.write(bytes);
    if (stream.socket.writableLength <= this.#options.streamBytesUnsentMax) return;
    stream.why = "too many bytes wait to be sent";
    stream.socket.destroy();
  }

  closeStream(streamId: StreamId): void {
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    this.#streams.delete(streamId);
    if (stream.isOpen) closeGracefully(stream.socket);
    else stream.socket.destroy();
  }

  /** Stops sending and receiving; resolves when the port is free. */
  async shut(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#streams.clear();
    for (const socket of this.#sockets) socket.destroy();
    const server = new Promise<void>((resolve) => this.#server.close(() => resolve()));
    const udp = new Promise<void>((resolve) => this.#udp.close(() => resolve()));
    await Promise.all([server, udp]);
  }

  #packet(bytes: Buffer, from: RemoteInfo): void {
    const peer = addressOf(from.address, from.port);
    if (peer !== null && !this.#isClosed) this.#listening().packet(peer, plain(bytes));
  }

  #accept(socket: Socket): void {
    const peer = addressOf(socket.remoteAddress ?? "", socket.remotePort ?? 0);
    // The peer has disconnected already.
    if (peer === null || this.#isClosed) {
      socket.destroy();
      return;
    }
    if (this.#accepted >= this.#options.acceptedMax) {
      socket.destroy();
      this.#listening().overflowed(peer, "too-many-streams");
      return;
    }
    this.#accepted++;
    socket.once("close", () => this.#accepted--);
    const streamId = this.#listening().nextStreamId();
    this.#adopt(streamId, socket, true);
    this.#listening().streamOpened(streamId, peer, false);
  }

  #adopt(streamId: StreamId, socket: Socket, isOpen: boolean): Stream {
    assert(!this.#streams.has(streamId), "a stream id is used once", streamId);
    const stream: Stream = {
      socket,
      isOpen,
      isEnded: false,
      why: "the peer has closed the stream",
    };
    this.#streams.set(streamId, stream);
    this.#sockets.add(socket);
    socket.on("data", (bytes: Buffer) => this.#receive(streamId, stream, plain(bytes)));
    socket.on("error", (error) => {
      stream.why = error.message;
    });
    socket.once("end", () => {
      this.#end(streamId, stream);
      linger(socket);
    });
    socket.once("close", () => {
      this.#sockets.delete(socket);
      this.#end(streamId, stream);
      if (this.#streams.get(streamId) === stream) this.#streams.delete(streamId);
    });
    return stream;
  }

  #receive(streamId: StreamId, stream: Stream, bytes: FrozenBytes): void {
    if (!this.#isActive(streamId, stream)) return;
    if (this.#listening().streamBytes(streamId, bytes)) return;
    this.#streams.delete(streamId);
    stream.socket.destroy();
  }

  #end(streamId: StreamId, stream: Stream): void {
    if (!this.#isActive(streamId, stream)) return;
    stream.isEnded = true;
    this.#listening().streamClosed(streamId, stream.why);
  }

  /** True until either side has closed the stream. */
  #isActive(streamId: StreamId, stream: Stream): boolean {
    return this.#streams.get(streamId) === stream && !stream.isEnded;
  }

  /** An IPv6 socket reaches an IPv4 address in its mapped form. */
  #hostOf({ ip }: Address): string {
    const isMapped = ip.length === 4 && familyOf(this.address) === "udp6";
    return isMapped ? `::ffff:${describeIp(ip)}` : describeIp(ip);
  }

  #listening(): GossipInbox {
    assert(this.#inbox !== null, "attach an inbox before using the network");
    return this.#inbox;
  }

  #reportError(transport: string, error: Error): void {
    if (this.#isClosed) return;
    this.#refusals.warn("gossip-socket-error", { transport, error: error.message });
  }
}

/** Returns the same memory as a Uint8Array: `slice` copies there, but not on a Buffer. */
function plain(bytes: Buffer): FrozenBytes {
  return freeze(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length));
}

/** Closes the socket when everything is sent, and ignores what still arrives. */
function closeGracefully(socket: Socket): void {
  socket.resume();
  socket.end();
  linger(socket);
}

function linger(socket: Socket): void {
  socket.setTimeout(LINGER_IDLE_MS, () => socket.destroy());
  const timer = setTimeout(() => socket.destroy(), LINGER_MS_MAX);
  socket.once("close", () => clearTimeout(timer));
}

function familyOf({ ip }: Address): "udp4" | "udp6" {
  return ip.length === 4 ? "udp4" : "udp6";
}

/** Replaces the DNS lookup, because all addresses are numeric. */
function skipLookup(
  host: string,
  _options: object,
  callback: (error: null, address: string, family: number) => void,
): void {
  callback(null, host, host.includes(":") ? 6 : 4);
}

/** Null when the system reports no address; a scope (`%eth0`) is removed. */
function addressOf(host: string, port: number): Address | null {
  const ip = parseIp(host.split("%")[0] ?? "");
  return ip === null ? null : { ip, port };
}

function listen(server: Server, { ip, port }: Address): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host: describeIp(ip), port, exclusive: true }, () => {
      server.off("error", reject);
      const bound = server.address();
      assert(bound !== null && typeof bound === "object", "a TCP server has an address");
      resolve(bound.port);
    });
  });
}

function bindUdp(udp: UdpSocket, { ip, port }: Address): Promise<void> {
  return new Promise((resolve, reject) => {
    udp.once("error", reject);
    udp.bind({ address: describeIp(ip), port, exclusive: true }, () => {
      udp.off("error", reject);
      resolve();
    });
  });
}
