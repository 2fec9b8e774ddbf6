// Lets any grpc-js client use `cairn:///host:port[,host:port...]` as a target: finds the cluster's
// servers, sends calls for the leader to the leader, and spreads reads over the followers. It does
// not retry; the client library (client.ts) does. It needs grpc-js's experimental API, which may
// change with any minor version, so package.json pins that.
//
//   import { registerCairnResolver, resolverOptions } from "cairnlog/resolver";
//   registerCairnResolver(grpc);
//   new LogClient("cairn:///10.0.0.1:8400", credentials, resolverOptions(pems));
//
// grpc-js tells a picker neither the method of a call nor which endpoint leads. The resolver
// therefore adds a config selector, which passes the method as pick information, and the leader's
// address as an attribute, which the balancer receives among its channel options.

import { isIP } from "node:net";
import {
  type ChannelOptions,
  connectivityState as ConnectivityState,
  experimental,
  type Metadata,
  status as Status,
} from "@grpc/grpc-js";
import type { ServerAddress } from "../api/proto/generated/messages.ts";
import { RPC } from "../api/proto/rpcs.ts";
import { Channel } from "./connection/channel.ts";
import type { CredentialsSource } from "./connection/credentials.ts";
import { IDLE_MS, PING_MS } from "./connection/grpc-client.ts";
import { CairnError } from "./errors.ts";

type Resolver = experimental.Resolver;
type ResolverListener = experimental.ResolverListener;
type GrpcUri = experimental.GrpcUri;
type Endpoint = experimental.Endpoint;
type LoadBalancer = experimental.LoadBalancer;
type ChannelControlHelper = experimental.ChannelControlHelper;
type Picker = experimental.Picker;
type PickArgs = experimental.PickArgs;
type PickResult = experimental.PickResult;
type TypedLoadBalancingConfig = experimental.TypedLoadBalancingConfig;

const SCHEME = "cairn";
const CREDENTIALS_OPTION = "cairn.credentials";
const LEADER_OPTION = "cairn.leader";
const METHOD = "method";
const ASK_TIMEOUT_MS = 2_000;
/**
 * The shortest time between two requests for the servers, so that a burst of failures causes only
 * one.
 */
const ASK_INTERVAL_MS = 100;

/** Methods that only the leader answers. */
export const LEADERS_METHODS: ReadonlySet<string> = methodsWith("leader");
/** Methods that go to followers. All others go to any server. */
export const READS: ReadonlySet<string> = methodsWith("follower");

function methodsWith(route: "leader" | "follower"): Set<string> {
  const rows = Object.entries(RPC).filter(([, rpc]) => rpc.route === route);
  return new Set(rows.map(([name]) => name));
}

/** What a copy of grpc-js offers to resolvers. Its channels work only with its own classes. */
type GrpcCopy = typeof experimental;

/**
 * Makes all grpc-js clients of this process accept targets such as
 * `cairn:///10.0.0.1:8400,10.0.0.2:8400`. It may be called several times.
 *
 * Pass your program's `@grpc/grpc-js` module, which may be another copy than Cairn's. It throws for
 * versions before 1.14, whose resolvers have another interface.
 */
export function registerCairnResolver(grpc?: { readonly experimental: object }): void {
  const copy = (grpc?.experimental ?? experimental) as GrpcCopy;
  if (typeof copy.statusOrFromValue !== "function") {
    throw new CairnError("malformed", "registerCairnResolver: needs @grpc/grpc-js 1.14 or newer");
  }
  class Balancer extends CairnBalancer {
    constructor(channel: ChannelControlHelper) {
      super(channel, copy);
    }
  }
  copy.registerResolver(SCHEME, CairnResolver);
  copy.registerLoadBalancerType(SCHEME, Balancer, CairnConfig);
}

/**
 * Channel options for a client with a `cairn:` target. The resolver uses the credentials to ask for
 * the cluster's servers; null for a cluster without TLS. A function is called before each request,
 * so that renewed certificates are used; if it throws, calls fail with its message.
 *
 * The options also make grpc-js notice a connection that has died in silence, and close idle ones.
 */
export function resolverOptions(credentials: CredentialsSource | null): ChannelOptions {
  return {
    [CREDENTIALS_OPTION]: credentials,
    "grpc.keepalive_time_ms": PING_MS,
    "grpc.client_idle_timeout_ms": IDLE_MS,
  };
}

class CairnResolver implements Resolver {
  readonly #given: readonly string[];
  readonly #listener: ResolverListener;
  readonly #credentials: CredentialsSource | null;
  #known: readonly string[] = [];
  #asking = false;
  #again: NodeJS.Timeout | null = null;
  #lastAskMs = Number.NEGATIVE_INFINITY;
  /** Incremented by `destroy`, so that a request in progress has no effect afterwards. */
  #lives = 0;
  /** From the last answer. They stay in use after a failure, so that open connections do, too. */
  #attributes: Attributes = attributesOf(null);

  constructor(target: GrpcUri, listener: ResolverListener, options: ChannelOptions) {
    this.#given = addressesIn(target);
    this.#listener = listener;
    this.#credentials = (options[CREDENTIALS_OPTION] as CredentialsSource | undefined) ?? null;
  }

  static getDefaultAuthority(target: GrpcUri): string {
    return addressesIn(target)[0] ?? "";
  }

  /** Called at the start, when a connection is lost, and when the leader has changed. */
  updateResolution(): void {
    if (this.#asking || this.#again !== null) return;
    const waitMs = Math.max(0, this.#lastAskMs + ASK_INTERVAL_MS - performance.now());
    // grpc-js does not accept a result before this method has returned.
    this.#again = setTimeout(() => {
      this.#again = null;
      this.#asking = true;
      void this.#ask(this.#lives);
    }, waitMs);
    this.#again.unref();
  }

  /** Also called when the channel has been idle for long; it may be used again after that. */
  destroy(): void {
    this.#lives++;
    if (this.#again !== null) clearTimeout(this.#again);
    this.#again = null;
    this.#asking = false;
  }

  async #ask(life: number): Promise<void> {
    this.#lastAskMs = performance.now();
    let error = new CairnError("unreachable", "no address to ask");
    let answer: readonly ServerAddress[] = [];
    // A server without a connection to the others knows no leader; another one may.
    for (const address of new Set([...this.#known, ...this.#given])) {
      const asked = await this.#serversOf(address);
      if (life !== this.#lives) return;
      if (asked instanceof CairnError) error = asked;
      else if (answer.length === 0 || !hasLeader(answer)) answer = asked;
      if (hasLeader(answer)) break;
    }
    this.#asking = false;
    if (answer.length > 0) this.#resolve(answer);
    else this.#fail(error);
    if (!hasLeader(answer)) this.updateResolution();
  }

  async #serversOf(address: string): Promise<readonly ServerAddress[] | CairnError> {
    const channel = this.#channelTo(address);
    if (channel instanceof CairnError) return channel;
    try {
      return await channel.servers(ASK_TIMEOUT_MS);
    } catch (error) {
      if (error instanceof CairnError) return error;
      throw error;
    } finally {
      channel.close();
    }
  }

  /**
   * Credentials may be unusable while their files are renewed; the next request reads them again.
   */
  #channelTo(address: string): Channel | CairnError {
    try {
      return new Channel(address, this.#credentials);
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      return new CairnError("unreachable", `${address}: credentials: ${why}`);
    }
  }

  #resolve(servers: readonly ServerAddress[]): void {
    const addresses = servers.map(({ rpcAddr }) => rpcAddr).filter((address) => address !== "");
    this.#known = addresses;
    const leader = servers.find(({ isLeader }) => isLeader)?.rpcAddr ?? null;
    this.#attributes = attributesOf(leader);
    const endpoints = experimental.statusOrFromValue(addresses.map(endpointOf));
    this.#listener(endpoints, this.#attributes, experimental.statusOrFromValue(CONFIG), "");
  }

  #fail(error: CairnError): void {
    const details = `no server of the cluster answers: ${error.message}`;
    const failure = experimental.statusOrFromError<Endpoint[]>({
      code: Status.UNAVAILABLE,
      details,
    });
    // Without a configuration grpc-js would replace our balancer, and close its connections.
    this.#listener(failure, this.#attributes, experimental.statusOrFromValue(CONFIG), details);
  }
}

function hasLeader(servers: readonly ServerAddress[]): boolean {
  return servers.some(({ isLeader }) => isLeader);
}

/** `cairn:///a:1,b:2` and `cairn://a:1` both name addresses. */
function addressesIn({ authority, path }: GrpcUri): string[] {
  return `${authority ?? ""},${path.replace(/^\//, "")}`.split(",").filter((part) => part !== "");
}

function endpointOf(address: string): Endpoint {
  const parts = experimental.splitHostPort(address);
  return { addresses: [{ host: parts?.host ?? address, port: parts?.port ?? 443 }] };
}

/**
 * Returns the TLS server name (SNI) that grpc-js sends, and checks the certificate against. Node.js
 * refuses an IP address there, but accepts one with a trailing dot, which the check ignores.
 */
function serverNameOf(host: string): string {
  return isIP(host) === 0 ? host : `${host}.`;
}

function addressOf(endpoint: Endpoint): string {
  return experimental.endpointToString(endpoint);
}

/** Passes the method to the picker. */
const SELECTOR: experimental.ConfigSelector = {
  invoke: (method) => ({
    methodConfig: { name: [] },
    pickInformation: { [METHOD]: method },
    status: Status.OK,
    dynamicFilterFactories: [],
  }),
  unref: () => undefined,
};

const CONFIG = { loadBalancingConfig: [{ [SCHEME]: {} }], methodConfig: [] };

type Attributes = Readonly<Record<string, unknown>>;

function attributesOf(leader: string | null): Attributes {
  return {
    [LEADER_OPTION]: leader,
    [experimental.CHANNEL_ARGS_CONFIG_SELECTOR_KEY]: SELECTOR,
  };
}

class CairnConfig implements TypedLoadBalancingConfig {
  static createFromJson(): CairnConfig {
    return new CairnConfig();
  }

  getLoadBalancerName(): string {
    return SCHEME;
  }

  toJsonObject(): object {
    return { [SCHEME]: {} };
  }
}

/** Keeps a connection to every server, and creates a picker for those that are ready. */
class CairnBalancer implements LoadBalancer {
  readonly #channel: ChannelControlHelper;
  readonly #grpc: GrpcCopy;
  readonly #children = new Map<string, experimental.LeafLoadBalancer>();
  #leader: string | null = null;
  #lastError: string | null = null;
  #isPaused = false;
  /** Shared by all pickers: a new one would otherwise start with the same follower each time. */
  readonly #turn = { next: 0 };

  constructor(channel: ChannelControlHelper, grpc: GrpcCopy) {
    this.#channel = channel;
    this.#grpc = grpc;
  }

  updateAddressList(
    endpoints: experimental.StatusOr<Endpoint[]>,
    _config: TypedLoadBalancingConfig,
    options: ChannelOptions,
    note: string,
  ): boolean {
    if (!endpoints.ok) {
      this.#lastError = endpoints.error.details;
      this.#changed();
      return true;
    }
    const leader = (options[LEADER_OPTION] as string | null | undefined) ?? null;
    this.#leader = leader === null ? null : addressOf(endpointOf(leader));
    this.#isPaused = true;
    const wanted = new Set(endpoints.value.map(addressOf));
    for (const [address, child] of this.#children) {
      if (wanted.has(address)) continue;
      child.destroy();
      this.#children.delete(address);
    }
    for (const endpoint of endpoints.value) {
      if (this.#children.has(addressOf(endpoint))) continue;
      const child = this.#childFor(endpoint, options, note);
      this.#children.set(addressOf(endpoint), child);
      child.startConnecting();
    }
    this.#isPaused = false;
    this.#changed();
    return true;
  }

  exitIdle(): void {
    for (const child of this.#children.values()) child.exitIdle();
  }

  resetBackoff(): void {}

  destroy(): void {
    for (const child of this.#children.values()) child.destroy();
    this.#children.clear();
    this.#lastError = null;
  }

  getTypeName(): string {
    return SCHEME;
  }

  #childFor(
    endpoint: Endpoint,
    options: ChannelOptions,
    note: string,
  ): experimental.LeafLoadBalancer {
    let wasReady = false;
    const helper = this.#grpc.createChildChannelControlHelper(this.#channel, {
      updateState: (state, _picker, error) => {
        if (error !== null) this.#lastError = error;
        // It may have been the leader.
        if (wasReady && state !== ConnectivityState.READY) this.#channel.requestReresolution();
        wasReady = state === ConnectivityState.READY;
        this.#changed();
      },
    });
    // Otherwise each server would need a certificate for the first address of the target.
    const [place] = endpoint.addresses;
    const host = place !== undefined && "host" in place ? place.host : "";
    const own = { "grpc.ssl_target_name_override": serverNameOf(host), ...options };
    return new this.#grpc.LeafLoadBalancer(endpoint, helper, own, note);
  }

  #changed(): void {
    if (this.#isPaused) return;
    const ready = new Map<string, Picker>();
    let isConnecting = false;
    for (const [address, child] of this.#children) {
      const state = child.getConnectivityState();
      if (state === ConnectivityState.READY) ready.set(address, child.getPicker());
      else if (state === ConnectivityState.IDLE) child.exitIdle();
      isConnecting ||= state === ConnectivityState.CONNECTING || state === ConnectivityState.IDLE;
    }
    if (ready.size > 0) {
      const again = () => this.#channel.requestReresolution();
      const picker = new CairnPicker(ready, this.#leader, this.#turn, again);
      this.#channel.updateState(ConnectivityState.READY, picker, null);
    } else if (isConnecting || this.#lastError === null) {
      const picker = new this.#grpc.QueuePicker(this);
      this.#channel.updateState(ConnectivityState.CONNECTING, picker, null);
    } else {
      const details = `no server is reachable: ${this.#lastError}`;
      const picker = new this.#grpc.UnavailablePicker({ details });
      this.#channel.updateState(ConnectivityState.TRANSIENT_FAILURE, picker, details);
    }
  }
}

const QUEUED: PickResult = {
  pickResultType: experimental.PickResultType.QUEUE,
  subchannel: null,
  status: null,
  onCallStarted: null,
  onCallEnded: null,
};

/** Picks a server for each call, by which servers are ready and which leads. */
class CairnPicker implements Picker {
  readonly #leader: Picker | null;
  readonly #followers: readonly Picker[];
  readonly #all: readonly Picker[];
  readonly #turn: { next: number };
  readonly #askAgain: () => void;

  constructor(
    ready: ReadonlyMap<string, Picker>,
    leader: string | null,
    turn: { next: number },
    askAgain: () => void,
  ) {
    this.#leader = leader === null ? null : (ready.get(leader) ?? null);
    this.#followers = [...ready].filter(([address]) => address !== leader).map(([, one]) => one);
    this.#all = [...ready.values()];
    this.#turn = turn;
    this.#askAgain = askAgain;
  }

  /** A call for the leader waits until the leader is ready. */
  pick(call: PickArgs): PickResult {
    const path = call.extraPickInfo[METHOD] ?? "";
    const method = path.slice(path.lastIndexOf("/") + 1);
    const picker = this.#pickerFor(method);
    if (picker === null) {
      this.#askAgain();
      return QUEUED;
    }
    const picked = picker.pick(call);
    if (picked.pickResultType !== experimental.PickResultType.COMPLETE) return picked;
    return {
      ...picked,
      onCallEnded: (code, details, metadata) => {
        picked.onCallEnded?.(code, details, metadata);
        if (isNotLeader(code, metadata)) this.#askAgain();
      },
    };
  }

  #pickerFor(method: string): Picker | null {
    if (LEADERS_METHODS.has(method)) return this.#leader;
    if (READS.has(method) && this.#followers.length > 0) return this.#next(this.#followers);
    return this.#next(this.#all);
  }

  #next(pickers: readonly Picker[]): Picker | null {
    const place = this.#turn.next++ % Math.max(1, pickers.length);
    return pickers[place] ?? null;
  }
}

/** Followers name the leader in a trailer, and answer UNAVAILABLE while they know none. */
function isNotLeader(code: Status, metadata: Metadata): boolean {
  if (code === Status.UNAVAILABLE) return true;
  return code === Status.FAILED_PRECONDITION && metadata.get("cairn-leader").length > 0;
}
