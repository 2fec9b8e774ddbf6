// Everything sent on streams: push/pulls, in which two members exchange their whole member tables,
// and pings that packets could not deliver. Also tracks the join requests that wait for a
// push/pull. The periodic push/pull is started by anti-entropy.ts, a ping by prober.ts.

import { type Address, describeIp, sameAddress } from "../base/address.ts";
import { assertAtMost } from "../base/assert.ts";
import { EMPTY_BYTES, type FrozenBytes } from "../base/encoding/bytes.ts";
import type { Instant, Micros, StreamId } from "../base/ids.ts";
import { encodeStream } from "./codec/stream-codec.ts";
import type { LocalMember } from "./local-member.ts";
import type { MemberState, NodeRecord, PushPull, SerfState, StreamMessage } from "./messages.ts";
import type { GossipParts } from "./parts.ts";
import type { DropReason, GossipRequestId } from "./protocol.ts";
import { type Stream, Streams } from "./streams.ts";
import { claimOf } from "./swim/claims.ts";
import type { StreamPing } from "./swim/prober.ts";
import type { SwimMember } from "./swim/roster.ts";

interface JoinRequest {
  readonly replay: boolean;
  waiting: number;
  reached: number;
  readonly failures: { readonly address: Address; readonly why: string }[];
}

export class Exchanges {
  readonly #parts: GossipParts;
  readonly #streams: Streams;
  readonly #requests = new Map<GossipRequestId, JoinRequest>();

  constructor(parts: GossipParts) {
    this.#parts = parts;
    this.#streams = new Streams(parts.options.streamsMax, parts.outbox);
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get deadline(): Instant {
    return this.#streams.deadline;
  }

  /** Does a push/pull with each address; answered when all have succeeded or failed. */
  join(
    now: Instant,
    requestId: GossipRequestId,
    addresses: readonly Address[],
    replay: boolean,
  ): void {
    const request: JoinRequest = { replay, waiting: 0, reached: 0, failures: [] };
    this.#requests.set(requestId, request);
    for (const address of addresses) {
      const why = this.#maybeDialToJoin(now, address, requestId);
      if (why === null) request.waiting += 1;
      else request.failures.push({ address, why });
    }
    this.#maybeAnswer(requestId, request);
  }

  /** Tries to reach a failed member again. */
  rejoin(now: Instant, address: Address): void {
    this.#maybeDialToJoin(now, address, null);
  }

  sync(now: Instant, { announcement }: SwimMember): void {
    const { streamTimeout } = this.#parts.profile;
    this.#streams.maybeDial(now, announcement.address, { kind: "sync" }, streamTimeout);
  }

  /** `timeout` is the remaining time of the probe. */
  ping(now: Instant, { target, ping }: StreamPing, timeout: Micros): void {
    const { address } = target.announcement;
    this.#streams.maybeDial(now, address, { kind: "ping", ping }, timeout);
  }

  opened(now: Instant, id: StreamId, peer: Address, dialed: boolean): void {
    const stream = this.#streams.get(id);
    if (stream !== null && dialed) this.#send(stream, this.#firstMessageOf(stream));
    else if (
      !dialed &&
      !this.#streams.maybeAccept(now, id, peer, this.#parts.profile.streamTimeout)
    ) {
      this.#parts.outbox.drop(now, describeIp(peer.ip), "too-many-streams");
      this.#parts.outbox.close(id, "too many streams");
    }
  }

  received(now: Instant, id: StreamId, bytes: FrozenBytes): void {
    const stream = this.#streams.get(id);
    if (stream === null) return;
    const reading = stream.reader.take(bytes);
    if (reading.kind === "more") return;
    const why =
      reading.kind === "dropped"
        ? this.#drop(now, stream, reading.reason)
        : this.#receive(now, stream, reading.message);
    this.#streams.close(stream, why ?? "done");
    this.#ended(stream, why);
  }

  closed(id: StreamId, why: string): void {
    const stream = this.#streams.get(id);
    if (stream === null) return;
    this.#streams.forget(stream);
    this.#ended(stream, why);
  }

  timePassed(now: Instant): void {
    for (const stream of this.#streams.all) {
      if (now < stream.deadline) continue;
      if (stream.purpose.kind === "accepted") this.#drop(now, stream, "too-slow");
      this.#streams.close(stream, "timed out");
      this.#ended(stream, "timed out");
    }
  }

  /** Closes all streams and fails the requests that wait for them. */
  stop(): void {
    for (const stream of this.#streams.all) {
      this.#streams.close(stream, "we left");
      this.#ended(stream, "we left");
    }
  }

  #maybeDialToJoin(
    now: Instant,
    address: Address,
    requestId: GossipRequestId | null,
  ): string | null {
    if (sameAddress(address, this.#parts.self.address)) return "this is our own address";
    const { streamTimeout } = this.#parts.profile;
    const isDialed = this.#streams.maybeDial(
      now,
      address,
      { kind: "join", requestId },
      streamTimeout,
    );
    return isDialed ? null : "too many streams are open";
  }

  #firstMessageOf({ purpose }: Stream): StreamMessage {
    if (purpose.kind === "ping") return purpose.ping;
    return this.#pushPull(purpose.kind === "join");
  }

  #send({ id }: Stream, message: StreamMessage): void {
    this.#parts.outbox.write(id, encodeStream(message, { compress: this.#parts.options.compress }));
  }

  #drop(now: Instant, { peer }: Stream, reason: DropReason): string {
    // Counted by IP address, because the peer uses another port for each stream.
    this.#parts.outbox.drop(now, describeIp(peer.ip), reason);
    return reason;
  }

  /** Returns why the stream failed, or null when it succeeded. */
  #receive(now: Instant, stream: Stream, message: StreamMessage): string | null {
    const { purpose } = stream;
    switch (message.kind) {
      case "error":
        return `refused: ${message.text}`;
      case "ping":
        return purpose.kind === "accepted"
          ? this.#pinged(now, stream, message)
          : "unexpected message";
      case "ack":
        if (purpose.kind !== "ping") return this.#drop(now, stream, "no-such-ping");
        if (message.sequence === purpose.ping.sequence) {
          this.#parts.prober.ackedByStream(message.sequence);
        }
        return null;
      case "push-pull":
        if (purpose.kind === "ping") return "unexpected message";
        // Reply with what we knew before we merge the peer's table.
        if (purpose.kind === "accepted") this.#send(stream, this.#pushPull(message.join));
        return this.#merge(now, stream, message);
    }
  }

  #pinged(
    now: Instant,
    stream: Stream,
    ping: Extract<StreamMessage, { kind: "ping" }>,
  ): string | null {
    if (ping.node !== null && ping.node !== this.#parts.self.node) {
      return this.#drop(now, stream, "not-for-us");
    }
    this.#send(stream, { kind: "ack", sequence: ping.sequence, payload: EMPTY_BYTES });
    return null;
  }

  /** Our whole table, sorted, so that equal tables give equal bytes. */
  #pushPull(join: boolean): PushPull {
    const nodes = [recordOfSelf(this.#parts.self, this.#parts.serf.status === "left")];
    for (const member of this.#parts.roster.members) nodes.push(recordOf(member));
    nodes.sort((a, b) => (a.node < b.node ? -1 : 1));
    const serf = this.#parts.serf.stateWith(this.#parts.messaging.slots);
    return { kind: "push-pull", join, nodes, nodesDropped: 0, serf };
  }

  /** Merges the members first, because the Serf state refers to them. */
  #merge(now: Instant, stream: Stream, { nodes, nodesDropped, serf }: PushPull): string | null {
    if (nodesDropped > 0) this.#drop(now, stream, "malformed");
    const mismatch = this.#clusterMismatch(nodes);
    if (mismatch !== null) {
      this.#drop(now, stream, "another-cluster");
      return mismatch;
    }
    let taken = 0;
    for (const node of nodes) {
      const reason = this.#parts.swim.receive(now, claimOf(node, this.#parts.self.node));
      if (reason === null) taken += 1;
      else this.#drop(now, stream, reason);
    }
    if (serf !== null) this.#mergeSerf(now, stream, serf);
    return taken > 0 ? null : "none of its members can be accepted";
  }

  /**
   * Why the peer belongs to another cluster, or null. A single foreign member proves nothing,
   * because a new member of ours may still list some. If all live members are foreign, the whole
   * table belongs to another cluster, even if it has names that we know.
   */
  #clusterMismatch(nodes: readonly NodeRecord[]): string | null {
    let why: string | null = null;
    for (const { state, meta } of nodes) {
      if (state !== "alive") continue;
      const reason = this.#parts.self.clusterMismatchOf(meta);
      if (reason === null) return null;
      why = reason;
    }
    return why;
  }

  /** A member that joins gets no earlier user events, unless the request asks for them. */
  #mergeSerf(now: Instant, stream: Stream, serf: SerfState): void {
    const { purpose } = stream;
    const request = purpose.kind === "join" ? purpose.requestId : null;
    const replays = request === null || this.#requests.get(request)?.replay === true;
    const reason = this.#parts.serf.merge(now, serf);
    const reasons = reason === null ? this.#parts.messaging.merge(now, serf, replays) : [reason];
    for (const each of reasons) this.#drop(now, stream, each);
  }

  /** Settles the join request of the stream; `why` is null after a success. */
  #ended({ peer, purpose }: Stream, why: string | null): void {
    if (purpose.kind !== "join" || purpose.requestId === null) return;
    const request = this.#requests.get(purpose.requestId);
    if (request === undefined) return;
    request.waiting -= 1;
    if (why === null) request.reached += 1;
    else request.failures.push({ address: peer, why });
    this.#maybeAnswer(purpose.requestId, request);
  }

  #maybeAnswer(requestId: GossipRequestId, { waiting, reached, failures }: JoinRequest): void {
    if (waiting > 0) return;
    this.#requests.delete(requestId);
    if (reached > 0) this.#parts.serf.announceJoin();
    this.#parts.outbox.answer({ kind: "joined", requestId, reached, failures });
  }

  checkBounds(): void {
    assertAtMost("joins", this.#requests, this.#streams.size);
    this.#streams.checkBounds();
  }
}

function recordOf({ node, standing, announcement }: SwimMember): NodeRecord {
  const { address, meta, versions } = announcement;
  return { node, address, meta, versions, ...standing };
}

function recordOfSelf({ alive }: LocalMember, hasLeft: boolean): NodeRecord {
  const { node, address, incarnation, meta, versions } = alive;
  const state: MemberState = hasLeft ? "left" : "alive";
  return { node, address, incarnation, meta, versions, state };
}
