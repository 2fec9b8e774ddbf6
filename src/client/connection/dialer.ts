// Lets a channel destroy connections that are still being made. grpc-js cannot do that: a finished
// process would not exit until the system gives up connecting.
//
// grpc-js passes the address from a resolver to `net.connect` as it is, and that accepts a signal.
// Resolvers are an experimental API of grpc-js; package.json pins its minor version.

import { type ChannelOptions, experimental } from "@grpc/grpc-js";

const SCHEME = "cairn-dial";
const CONNECTIONS_OPTION = "cairn.connections";
/** A channel makes one connection at a time; older ones have ended. */
const CONNECTIONS_MAX = 8;

let isRegistered = false;

/** The connections of one channel. */
export class Connections {
  #controllers: AbortController[] = [];
  #isDestroyed = false;
  /** The channel is closed. grpc-js would connect it again for a call that waits until it is ready. */
  isClosed = false;

  /**
   * Destroys the next connection. Each has a signal of its own, because a shared one would keep
   * their listeners.
   */
  get signal(): AbortSignal {
    const controller = new AbortController();
    if (this.#isDestroyed) controller.abort();
    this.#controllers = [...this.#controllers.slice(1 - CONNECTIONS_MAX), controller];
    return controller.signal;
  }

  destroy(): void {
    this.#isDestroyed = true;
    // The caller may be in an event of a TLS socket, during which the one below must not be destroyed.
    for (const controller of this.#controllers) setImmediate(() => controller.abort());
  }
}

/** A target and options with which grpc-js adds its connections to `connections`. */
export function dialerTarget(
  address: string,
  connections: Connections,
): { readonly target: string; readonly options: ChannelOptions } {
  if (!isRegistered) experimental.registerResolver(SCHEME, Dialer);
  isRegistered = true;
  return { target: `${SCHEME}:${address}`, options: { [CONNECTIONS_OPTION]: connections } };
}

class Dialer implements experimental.Resolver {
  readonly #address: string;
  readonly #listener: experimental.ResolverListener;
  readonly #connections: Connections;
  #hasResolved = false;

  constructor(
    target: experimental.GrpcUri,
    listener: experimental.ResolverListener,
    options: ChannelOptions,
  ) {
    this.#address = target.path;
    this.#listener = listener;
    this.#connections = options[CONNECTIONS_OPTION] as Connections;
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  /** Called again after each failure; the address does not change. */
  updateResolution(): void {
    if (this.#hasResolved) return;
    this.#hasResolved = true;
    const { host = this.#address, port = 443 } = experimental.splitHostPort(this.#address) ?? {};
    const connections = this.#connections;
    const address = {
      host,
      port,
      get signal() {
        return connections.signal;
      },
    };
    const endpoints = experimental.statusOrFromValue([{ addresses: [address] }]);
    // grpc-js does not accept a result before this method has returned.
    process.nextTick(() => {
      if (!connections.isClosed) this.#listener(endpoints, {}, null, "");
    });
  }

  /** grpc-js calls this when the channel is idle, and forgets the address. The next call asks again. */
  destroy(): void {
    this.#hasResolved = false;
  }
}
