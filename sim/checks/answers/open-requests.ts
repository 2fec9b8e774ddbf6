// Checks that a running node answers each request that it took, once and in time, whatever its
// kind. Clients repeat requests that get no answer, so no other checker notices a forgotten one.

import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { Instant, NodeId, RequestId } from "../../../src/core/base/ids.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import { isForwardType } from "../../../src/core/node/wire/forward-wire.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftStatus } from "../../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

type Request = Exclude<ShortRequest, { kind: "cancel" }>;

interface Open {
  readonly request: Request;
  readonly offeredAt: Instant;
  /** The end of the first turn after which it was surely not in the mailbox. */
  takenAt: Instant | null;
  /** How long its leader has had nothing to wait for since then. */
  idleMicros: number;
}

/** The requests of one life of a node. */
interface Life {
  readonly life: number;
  readonly open: Map<RequestId, Open>;
  /** Reads of records. Most of them wait for long, so they are not checked in each turn. */
  readonly fetches: Map<RequestId, Open>;
  lastTurnAt: Instant;
  forwardedAt?: Instant;
  resumedAt?: Instant;
}

const ANSWER_KINDS: Readonly<Record<Request["kind"], ShortAnswer["kind"]>> = {
  append: "appended",
  fetch: "fetched",
  "fetch-partitions": "fetched-partitions",
  "read-topics": "topics",
  "read-sizes": "sizes",
  "group-member": "group-member",
  "read-groups": "groups",
  "read-partitions": "partitions",
  "read-transactions": "transactions",
  "read-cursors": "cursors",
  "check-tail": "tail",
  "change-membership": "done",
  "transfer-leadership": "done",
  "adopt-objects": "done",
  "find-unlisted": "unlisted",
  "begin-backup": "backup-begun",
  "read-backup": "backup-part",
};

/** The slowest clock of a plan needs a ninth longer for a time limit. */
const DRIFT_FACTOR = 1.2;
const LATENESS_MICROS = 10_000;
/** Much longer than a group gathers changes, or waits before it proposes again. */
const IDLE_MICROS_MAX = 2_000_000;
/** How long a follower may wait for the answer to a change that it passed to the leader. */
const FORWARDED_MICROS_MAX = 10_000_000;
/** A longer time between two turns of a leader is a pause of its process. */
const TURN_GAP_MICROS_MAX = 100_000;

export class OpenRequests extends Checker {
  /** By place. */
  readonly #lives: Life[] = [];
  #recoveredAt: Instant | null = null;

  offered(node: Computer, request: ShortRequest): void {
    if (request.kind === "cancel") return;
    const { open, fetches } = this.#lifeOf(node);
    const each = { request, offeredAt: this.#now, takenAt: null, idleMicros: 0 };
    (request.kind.startsWith("fetch") ? fetches : open).set(request.requestId, each);
  }

  answered(node: Computer, { requestId, kind }: ShortAnswer): void {
    const { open, fetches } = this.#lifeOf(node);
    const request = (open.get(requestId) ?? fetches.get(requestId))?.request;
    if (!open.delete(requestId)) fetches.delete(requestId);
    if (request !== undefined && (kind === "fault" || kind === ANSWER_KINDS[request.kind])) return;
    const asked = request === undefined ? "has its answer already" : `is ${describe(request)}`;
    const facts = [`request ${requestId} ${asked}`, `${node.name} answers it with "${kind}"`];
    this.stage.report({ property: "answered-once", facts, at: this.#now, node: node.name });
  }

  /** All that became due during the pause may take several steps. */
  nodeResumed(node: Computer): void {
    this.#lifeOf(node).resumedAt = this.#now;
  }

  afterTurn(node: Computer): void {
    const life = this.#lifeOf(node);
    const now = this.#now;
    const gap = Math.min(now - life.lastTurnAt, TURN_GAP_MICROS_MAX);
    life.lastTurnAt = now;
    if (life.open.size === 0 || hasMail(node)) return;
    if (now - (life.resumedAt ?? -Infinity) < LATENESS_MICROS) return;
    const isIdle = isIdleLeader(node);
    for (const open of life.open.values()) {
      if (isIdle && open.takenAt !== null) open.idleMicros += gap;
      open.takenAt ??= now;
      if (this.#mayAwaitLeader(node, open)) continue;
      const why = this.#whyDue(open, now - open.takenAt, node.raft);
      if (why !== null) this.#report(node, why, open);
    }
  }

  nodeStopped(node: Computer, how: Stopped): void {
    // A failure ends the process as a crash does, so clients see their connections break.
    if (how.kind === "failed" || hasMail(node)) return;
    const { open, fetches } = this.#lifeOf(node);
    for (const each of [...open.values(), ...fetches.values()])
      this.#report(node, "has stopped", each);
  }

  recovered(): void {
    this.#recoveredAt = this.#now;
  }

  /** Finds requests on nodes that take no more turns, and reads of the disk that never end. */
  atEnd(): void {
    const { nodes } = this.stage;
    const led = nodes.flatMap(({ raft, isOutside }) =>
      raft?.role === "leader" && !isOutside ? raft.membership.members : [],
    );
    for (const node of nodes) {
      if (node.isOutside || node.disk.isBusy || !led.some(({ id }) => id === node.raft?.self))
        continue;
      const { open, fetches } = this.#lifeOf(node);
      for (const each of [...open.values(), ...fetches.values()]) {
        if (each.offeredAt >= (this.#recoveredAt ?? 0) || mayOutlastRecovery(each.request))
          continue;
        if (this.#mayAwaitLeader(node, each)) continue;
        this.#report(node, "is a member of a cluster that has recovered and is idle", each);
      }
    }
  }

  frameSent(from: Computer, _to: NodeId, _lane: Lane, frame: FrozenBytes): void {
    this.frameRefused(from, frame);
  }

  /** The node does not learn whether its link has taken a frame. */
  frameRefused(from: Computer, frame: FrozenBytes): void {
    if (isForwardType(frame[1])) this.#lifeOf(from).forwardedAt = this.#now;
  }

  /** The follower has tried to pass a change on, and that message or its answer may be lost. */
  #mayAwaitLeader(node: Computer, { request, offeredAt, takenAt }: Open): boolean {
    if (!mayForward(request) || node.raft?.role !== "follower") return false;
    const isSent = (this.#lifeOf(node).forwardedAt ?? -1) >= offeredAt;
    return isSent && this.#now - (takenAt ?? offeredAt) <= FORWARDED_MICROS_MAX;
  }

  /** Why the request must have its answer by now; null if it may wait. */
  #whyDue({ request, idleMicros }: Open, waited: number, raft: RaftStatus | null): string | null {
    // A backup that was confirmed in the node's last moment still reads the disk.
    if (raft === null) return request.kind === "begin-backup" ? null : "does not serve";
    if (raft.role !== "leader" && needsLeader(request)) return `is ${raft.role}`;
    if (idleMicros > IDLE_MICROS_MAX && needsOnlyCommit(request))
      return `leads, and has had nothing to wait for during ${Math.round(idleMicros / 1000)} ms`;
    const limit = timeLimitOf(request, this.stage.plan.options.electionTimeoutMaxMs);
    if (limit === null || waited <= limit * DRIFT_FACTOR + LATENESS_MICROS) return null;
    return `had ${Math.round(limit / 1000)} ms for an answer`;
  }

  #report({ name }: Computer, why: string, { request, offeredAt }: Open): void {
    const since = `${(offeredAt / 1_000_000).toFixed(6)} s`;
    const facts = [`${name} ${why}`, `${describe(request)} has waited there since ${since}`];
    this.stage.report({ property: "request-answered", facts, at: this.#now, node: name });
  }

  get #now(): Instant {
    return this.stage.now;
  }

  /** A node that has crashed does not answer its earlier requests. */
  #lifeOf({ place, life }: Computer): Life {
    const known = this.#lives[place];
    if (known?.life === life) return known;
    const fresh: Life = { life, open: new Map(), fetches: new Map(), lastTurnAt: this.#now };
    this.#lives[place] = fresh;
    return fresh;
  }
}

/** Requests may still be in the mailbox, or time does not pass because messages of peers are. */
function hasMail({ host }: Computer): boolean {
  const mail = host?.mail();
  if (mail === undefined) return true;
  return mail["client-write"] + mail["client-read"] + mail["peer-control"] + mail["peer-bulk"] > 0;
}

function isIdleLeader({ raft, disk }: Computer): boolean {
  if (raft?.role !== "leader" || raft.transferTo !== null) return false;
  return raft.commitIndex === raft.lastIndex && !disk.isBusy;
}

/** A transfer of leadership is not among them: it ends when the successor speaks. */
function needsLeader(request: Request): boolean {
  return request.kind === "append" || request.kind === "group-member";
}

function mayForward(request: Request): boolean {
  return request.kind === "append" && request.mayForward === true;
}

function needsOnlyCommit(request: Request): boolean {
  if (request.kind === "group-member") return request.request.kind === "leave";
  return request.kind === "append";
}

/** In microseconds on the node's clock; null if the answer depends on disks or on other nodes. */
function timeLimitOf(request: Request, electionTimeoutMaxMs: number): number | null {
  switch (request.kind) {
    case "read-topics":
    case "read-groups":
    case "read-partitions":
    case "read-transactions":
    case "read-cursors":
      return 0;
    case "check-tail":
      return request.within ?? null;
    case "transfer-leadership":
      return 2 * electionTimeoutMaxMs * 1000;
    case "group-member":
      if (request.request.kind === "heartbeat") return Math.max(0, request.request.waitMs) * 1000;
      return request.request.kind === "join" ? 0 : null;
    default:
      return null;
  }
}

/** These requests wait for new records, for members of a group, or for a node that may never come. */
function mayOutlastRecovery(request: Request): boolean {
  if (request.kind === "fetch") return request.wait;
  if (request.kind === "fetch-partitions") return request.parts.every(({ wait }) => wait);
  if (request.kind === "group-member") return request.request.kind !== "leave";
  return request.kind === "change-membership";
}

function describe(request: Request): string {
  if (request.kind === "append") return `an append of kind "${request.draft.kind}"`;
  if (request.kind === "group-member") return `a "${request.request.kind}" of a consumer group`;
  return `a request "${request.kind}"`;
}
