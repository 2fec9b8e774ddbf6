// Which server the next attempt of a call goes to, and how long to wait after a failure. It knows
// the cluster's servers, which of them leads, and which ones do not answer.

import type { ServerAddress } from "../../api/proto/generated/messages.ts";
import { unlessAborted } from "../abort-signals.ts";
import type { ClientTime } from "../client-time.ts";
import { CairnError, isUnimplemented, unsent } from "../errors.ts";
import { Channel, type ClusterCheck, UNSENT } from "./channel.ts";
import { ClusterIdentity } from "./cluster-identity.ts";
import type { CredentialsSource } from "./credentials.ts";

/** The servers that one call is sent to, attempt by attempt. */
export interface Route {
  /** The next server to try. */
  next(): Channel;
  /** Reports a failure of that server; resolves when the next attempt may begin, or after `ms`. */
  failed(error: CairnError, ms?: number): Promise<void>;
  /**
   * The call's time ran out during its first attempt. Later calls avoid that server, or a program
   * with short timeouts would never leave one that is frozen.
   */
  timedOut(): void;
  /** How many times the usual timeout the next attempt gets. */
  timeoutFactor(): number;
}

type Rank = (address: string) => number;

/** After a pause this long, another attempt is made only if ATTEMPT_MS are left for it. */
const LONG_PAUSE_MS = 1000;
const ATTEMPT_MS = 250;
/** A timer may fire this much early. */
const TIMER_ERROR_MS = 2;

export class Routes implements ClusterCheck {
  readonly #given: ReadonlySet<string>;
  readonly #identity: ClusterIdentity;
  readonly #credentials: CredentialsSource | null;
  readonly #time: ClientTime;
  readonly #channels = new Map<string, Channel>();
  #addresses: string[];
  readonly #health = new AddressHealth();
  #leader: string | null = null;
  /** Where the next rotation begins. */
  #turn = 0;
  readonly #nextToRefresh = this.#rotation();
  #isClosed = false;
  /** Null before the first call, and again when no address has answered. */
  #checking: Promise<void> | null = null;
  #isChecked = false;
  #refreshing: Promise<void> | null = null;
  #refreshTimeoutMs = REFRESH_TIMEOUT_MS;

  /** `cluster` is the id of the only cluster to use, or null for any. */
  constructor(
    addresses: readonly string[],
    credentials: CredentialsSource | null,
    cluster: string | null,
    time: ClientTime,
  ) {
    this.#identity = new ClusterIdentity(cluster);
    this.#given = new Set(addresses);
    this.#addresses = [...this.#given];
    this.#credentials = credentials;
    this.#time = time;
  }

  /** The address of the server that is believed to lead, or null. */
  get leader(): string | null {
    return this.#leader;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get cluster(): string | null {
    return this.#identity.id;
  }

  async checked(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    if (!this.#isChecked) {
      this.#checking ??= this.#checkCluster(timeoutMs);
      await unlessAborted(orUnsent(this.#checking, timeoutMs), signal, UNSENT);
    }
    const { conflict } = this.#identity;
    if (conflict !== null) throw conflict;
  }

  async #checkCluster(timeoutMs: number): Promise<void> {
    try {
      // Until they answer, servers that others name are preferred.
      for (const address of this.#given) this.#health.failed(address);
      await askAll([...this.#given], async (address) => {
        const servers = await this.#channel(address).servers(timeoutMs);
        this.remember(servers);
        return servers;
      });
      this.#isChecked = true;
    } catch (error) {
      this.#checking = null;
      if (!(error instanceof CairnError)) throw error;
      // The call that waited for this check has not been sent.
      throw unsent(error);
    }
  }

  answered(address: string): void {
    this.#health.answered(address);
  }

  identified(address: string, cluster: string): void {
    this.#identity.identified(address, cluster, this.#given.has(address));
  }

  /** The server did not carry out the call, so another one may be tried if an address is left. */
  refused(address: string, error: CairnError): CairnError {
    const { conflict } = this.#identity;
    if (conflict !== null) return conflict;
    if (this.#addresses.every((one) => this.#identity.isForeign(one))) {
      return this.#identity.replaced() ?? error;
    }
    const { message } = error;
    return new CairnError("unreachable", `${address}: ${message}`, { facts: UNSENT, cause: error });
  }

  /** The error of an operation that is given up, replaced by the known reason for it. */
  explained(error: CairnError): CairnError {
    const isUnanswered = error.code === "unreachable" || error.code === "deadline-exceeded";
    // After a restore, a node that is still empty may be the only one that names no other cluster.
    const isEmpty = error.code === "not-serving" && error.facts["state"] === "opening";
    return (isUnanswered || isEmpty ? this.#identity.replaced() : null) ?? error;
  }

  /** For calls that only the leader answers. */
  toLeader(): Route {
    let tried: string | null = null;
    const failures = new Backoff();
    const rotate = this.#rotation();
    let ignored = 0;
    return {
      next: () => {
        const isLost = this.#leader !== null && this.#identity.isForeign(this.#leader);
        if (isLost) this.#leader = null;
        // A reachable member names the leader. If only removed ones are reachable, `refresh` finds others.
        const isReachable = (address: string) => (this.#health.isReachable(address) ? 1 : 0);
        tried = this.#leader ?? rotate(isReachable);
        return this.#channel(tried);
      },
      timedOut: () => this.#avoid(tried),
      timeoutFactor: () => failures.timeoutFactor,
      failed: async (error, ms = Number.POSITIVE_INFINITY) => {
        const hint = error.code === "not-leader" ? (error.facts["address"] ?? null) : null;
        // The address may be unreachable from here, while another one reaches the same server.
        const isIgnored = hint !== null && this.#health.isDown(hint) && ignored < this.#given.size;
        if (isIgnored) ignored++;
        const isNewLeader = hint !== null && hint !== tried && !isIgnored;
        // A failure of any other server does not show that the leader has changed.
        if (isNewLeader) this.#leader = hint;
        else if (this.#leader === tried) this.#leader = null;
        this.#recordFailure(tried, error);
        if (hint === null) void this.refresh();
        if (isNewLeader && failures.takeHint()) return;
        // A last attempt with hardly any time would hide this refusal behind its own timeout.
        const isLast = error.retryAfterMs >= LONG_PAUSE_MS && ms - error.retryAfterMs < ATTEMPT_MS;
        const pauseMs = Math.min(ms, Math.max(error.retryAfterMs, failures.next(error)));
        await this.#time.pause(isLast ? ms + TIMER_ERROR_MS : pauseMs);
      },
    };
  }

  /**
   * For reads: by default prefers followers, to spare the leader, and among them those that have answered
   * before. After a failure any server is tried.
   */
  toReader(prefersLeader = false): Route {
    return this.#toBest((address) => {
      if (address === this.#leader) return prefersLeader ? 3 : 0;
      return this.#health.isReachable(address) ? 2 : 1;
    });
  }

  /** Resolves once the servers are known, or no address has answered. */
  async known(timeoutMs: number): Promise<void> {
    try {
      await this.checked(timeoutMs, undefined);
    } catch (error) {
      // The next call fails in the same way and reports it.
      if (!(error instanceof CairnError)) throw error;
    }
  }

  /** For calls that any server answers: the given addresses in turn, others after a failure. */
  toAny(): Route {
    return this.#toBest((address) => (this.#given.has(address) ? 1 : 0));
  }

  /** To the servers with the highest rank in turn; after a failure to all. */
  #toBest(rank: Rank): Route {
    let hasFailed = false;
    let tried: string | null = null;
    const failures = new Backoff();
    const rotate = this.#rotation();
    return {
      next: () => {
        tried = rotate(hasFailed ? () => 0 : rank);
        return this.#channel(tried);
      },
      timedOut: () => this.#avoid(tried),
      timeoutFactor: () => failures.timeoutFactor,
      failed: (error, ms = Number.POSITIVE_INFINITY) => {
        hasFailed = true;
        this.#recordFailure(tried, error);
        return this.#time.pause(Math.min(ms, Math.max(error.retryAfterMs, failures.next(error))));
      },
    };
  }

  /** A connection that the caller must close. It does not check the cluster's identity. */
  spareToLeader(): Channel | null {
    if (this.#leader === null) return null;
    return new Channel(this.#leader, this.#credentials, undefined, this.#time);
  }

  /** A server that carried out what only the leader can is the leader. */
  succeeded(channel: Channel): void {
    this.#leader = channel.address;
  }

  /** Asks any server for the current servers. Never rejects; one request runs at a time. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = null;
    });
    return this.#refreshing;
  }

  async #refresh(): Promise<void> {
    const [begunMs, timeoutMs] = [performance.now(), this.#refreshTimeoutMs];
    for (let attempt = 0; attempt < this.#addresses.length && !this.#isClosed; attempt++) {
      try {
        this.remember(await this.#channel(this.#nextToRefresh()).servers(timeoutMs));
        break;
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
      }
    }
    // Asking slow servers again before they can answer would only make them slower. One server that
    // hangs does not raise the timeout.
    const tookMs = performance.now() - begunMs;
    if (tookMs >= timeoutMs * this.#addresses.length)
      this.#refreshTimeoutMs = Math.min(2 * timeoutMs, REFRESH_TIMEOUT_MS_MAX);
    else if (tookMs < REFRESH_TIMEOUT_MS) this.#refreshTimeoutMs = REFRESH_TIMEOUT_MS;
  }

  /**
   * Adds servers to the known ones. None is removed: it may be the only one reachable from here.
   * They replace a known leader only if `isNew`: a server that is cut off names a former one.
   */
  remember(servers: readonly ServerAddress[], isNew = false): void {
    // It may be reached by another address than its own, such as a forwarded port.
    const isListed = servers.some(({ rpcAddr }) => rpcAddr === this.#leader);
    if (isNew && isListed) this.#leader = null;
    for (const { rpcAddr, isLeader } of servers) {
      if (rpcAddr === "") continue;
      if (!this.#addresses.includes(rpcAddr)) this.#addresses = [...this.#addresses, rpcAddr];
      if (isLeader && !this.#health.isDown(rpcAddr)) this.#leader ??= rpcAddr;
    }
  }

  /** Leadership was transferred. */
  async leaderChanged(): Promise<void> {
    this.#leader = null;
    await this.refresh();
  }

  /** Routes to the cluster that the given addresses belong to now, whichever it is. */
  toSuccessor(): Routes {
    return new Routes([...this.#given], this.#credentials, null, this.#time);
  }

  close(): void {
    this.#isClosed = true;
    for (const channel of this.#channels.values()) channel.close();
    this.#channels.clear();
  }

  /**
   * Returns a function that picks the addresses in turn. Each rotation counts its own turns: two that
   * alternated on one counter would each skip every second server, which may be the leader.
   */
  #rotation(): (rank?: Rank) => string {
    let turn: number | null = null;
    return (rank = () => 0) => {
      turn = turn === null ? this.#turn++ : turn + 1;
      return this.#pick(turn, rank);
    };
  }

  /** An address of our cluster, of those that answer and have the highest rank. */
  #pick(turn: number, rank: Rank): string {
    const ours = this.#addresses.filter((address) => !this.#identity.isForeign(address));
    const answering = ours.filter((address) => !this.#health.isDown(address));
    const known = answering.length > 0 ? answering : ours;
    const highest = Math.max(...known.map(rank));
    const choice = known.filter((address) => rank(address) === highest);
    const address = choice[turn % choice.length];
    if (address !== undefined) return address;
    const what = "no address to connect to";
    throw this.#identity.replaced() ?? new CairnError("unreachable", what);
  }

  #avoid(address: string | null): void {
    if (address !== null) this.#health.failed(address);
    if (address === this.#leader) this.#leader = null;
  }

  #recordFailure(address: string | null, { code }: CairnError): void {
    const isUnanswered = code === "unreachable" || code === "deadline-exceeded";
    if (address !== null && isUnanswered) this.#health.failed(address);
  }

  #channel(address: string): Channel {
    if (this.#isClosed) {
      throw new CairnError("closed", "the client was closed", { facts: UNSENT });
    }
    let channel = this.#channels.get(address);
    if (channel === undefined) {
      channel = new Channel(address, this.#credentials, this, this.#time);
      this.#channels.set(address, channel);
    }
    return channel;
  }
}

const REFRESH_TIMEOUT_MS = 1_000;
const REFRESH_TIMEOUT_MS_MAX = 16_000;

/**
 * Settles like `checking`, or rejects after `ms`: an earlier call with more time may have begun it.
 */
async function orUnsent(checking: Promise<void>, ms: number): Promise<void> {
  let timer: NodeJS.Timeout | null = null;
  const late = new Promise<never>((_, reject) => {
    const error = new CairnError("unreachable", "no server has answered yet", { facts: UNSENT });
    timer = setTimeout(() => reject(error), ms);
  });
  try {
    await Promise.race([checking, late]);
  } finally {
    if (timer !== null) clearTimeout(timer);
  }
}

/** Doubles with each failure; half of it is random, so that clients do not retry all at once. */
class Backoff {
  #ms = BACKOFF_MS_MIN;
  #hints = 0;
  #timeouts = 0;

  /**
   * After one timeout, that server may hang. After more, all may be slow: they would never answer
   * within the same time, and each retry adds to their work.
   */
  get timeoutFactor(): number {
    return 2 ** Math.min(Math.max(0, this.#timeouts - 1), TIMEOUT_DOUBLINGS_MAX);
  }

  /** Whether to follow a hint at the leader without a pause: two servers may name each other. */
  takeHint(): boolean {
    this.#hints++;
    return this.#hints <= HINTS_AT_ONCE;
  }

  next({ code }: CairnError): number {
    if (code === "deadline-exceeded") this.#timeouts++;
    const ms = this.#ms / 2 + Math.random() * (this.#ms / 2);
    this.#ms = Math.min(this.#ms * 2, BACKOFF_MS_MAX);
    return ms;
  }
}

const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 250;
const TIMEOUT_DOUBLINGS_MAX = 3;
const HINTS_AT_ONCE = 3;

const DOWN_MS_MIN = 1_000;
const DOWN_MS_MAX = 16_000;

/**
 * Which addresses answer. After a failure an address counts as down for a while, which doubles with
 * each failure in a row. Members may have addresses that are not reachable from here.
 */
class AddressHealth {
  readonly #answered = new Set<string>();
  readonly #down = new Map<string, { readonly until: number; readonly ms: number }>();

  failed(address: string): void {
    const before = this.#down.get(address);
    const ms = before === undefined ? DOWN_MS_MIN : Math.min(DOWN_MS_MAX, 2 * before.ms);
    this.#down.set(address, { until: performance.now() + ms, ms });
  }

  answered(address: string): void {
    this.#down.delete(address);
    this.#answered.add(address);
  }

  /** Whether it has answered, and did so the last time. */
  isReachable(address: string): boolean {
    return this.#answered.has(address) && !this.#down.has(address);
  }

  isDown(address: string): boolean {
    const failure = this.#down.get(address);
    return failure !== undefined && failure.until > performance.now();
  }
}

/** Errors of a reachable server, whose refusal also contains its cluster's id. */
const REFUSALS: ReadonlySet<string> = new Set([
  "permission-denied",
  "unauthenticated",
  "other-cluster",
]);

/** After the first answer, the others get as much time as that one took, within these limits. */
const WAIT_MS_MIN = 300;
const WAIT_MS_MAX = 2_000;

/**
 * Asks all addresses at once for the servers of their cluster. Does not wait for an address that
 * another answer names as a member, and only briefly for any other after the first answer. Rejects
 * with the first error if no address answers.
 */
async function askAll(
  addresses: readonly string[],
  ask: (address: string) => Promise<readonly ServerAddress[]>,
): Promise<void> {
  const open = new Set(addresses);
  const begunMs = performance.now();
  let hasAnswer = false;
  let failure: CairnError | null = null;
  let timer: NodeJS.Timeout | null = null;
  await new Promise<void>((resolve, reject) => {
    const answered = (servers: readonly ServerAddress[]) => {
      for (const { rpcAddr } of servers) open.delete(rpcAddr);
      if (hasAnswer) return;
      hasAnswer = true;
      const tookMs = performance.now() - begunMs;
      timer = setTimeout(resolve, Math.min(WAIT_MS_MAX, Math.max(WAIT_MS_MIN, tookMs)));
    };
    const askOne = async (address: string) => {
      try {
        answered(await ask(address));
      } catch (error) {
        if (!(error instanceof CairnError)) {
          reject(error);
          return;
        }
        const isRefusal = REFUSALS.has(error.code) || isUnimplemented(error);
        if (isRefusal) answered([]);
        else failure ??= error;
      }
      open.delete(address);
      if (open.size === 0) resolve();
    };
    for (const address of addresses) void askOne(address);
  });
  if (timer !== null) clearTimeout(timer);
  if (!hasAnswer && failure !== null) throw failure;
}
