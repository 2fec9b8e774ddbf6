// Runs one node on its ports: a mailbox for what comes in, and the execution of what the node puts
// out. Production and simulation both use createNode; nothing differs between them from here on.

import { assertAtMost } from "../base/assert.ts";
import type { DiskResult } from "../base/disk.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Fault } from "../base/faults.ts";
import { type Instant, type LinkId, NEVER, type OpId } from "../base/ids.ts";
import type { SettingChanges } from "../entries/cluster-settings.ts";
import type { TopicPlace } from "../entries/topics.ts";
import type { LogStatus } from "../log/protocol.ts";
import type { ClientRequest, NodeStatus } from "../ports/client-requests.ts";
import type { ClockInbox } from "../ports/clock.ts";
import type { DiskInbox } from "../ports/disk.ts";
import type { Network, NetworkInbox } from "../ports/network.ts";
import type { StoreInbox, StoreResult } from "../ports/object-store.ts";
import type { RaftStatus } from "../raft/protocol.ts";
import type { AccessViews } from "../state/access.ts";
import type { LimitUsage } from "../state/limits.ts";
import type { ProducerState } from "../state/producers.ts";
import type { FoundPartition } from "../state/topic-state.ts";
import type { Survey } from "./health/setups.ts";
import type { Surroundings } from "./live.ts";
import { Mailbox, type MailClass } from "./mailbox.ts";
import type { EncodedState, NodeMemory } from "./memory.ts";
import { Node } from "./node.ts";
import type { OffloadStatus } from "./offload/status.ts";
import type { NodeHost, NodePorts } from "./ports.ts";
import type { NodeProgress } from "./progress.ts";
import type { HostFinding, NodeEvent, NodeOptions, NodeOutput } from "./protocol.ts";
import type { TopicMetrics } from "./topic-metrics.ts";

/** A node on these ports; it does nothing until `start`. */
export function createNode(options: NodeOptions, ports: NodePorts): NodeHost {
  return new Host(options, ports);
}

const NO_STORE: StoreResult = {
  kind: "failed",
  reason: "unavailable",
  what: "this node has no object store",
};

class Host implements NodeHost, ClockInbox, DiskInbox, NetworkInbox, StoreInbox {
  readonly #options: NodeOptions;
  readonly #ports: NodePorts;
  readonly #node: Node;
  readonly #mailbox: Mailbox;
  readonly #watchers: ((now: Instant) => void)[] = [];
  /** Odd: the node numbers links that it dials with even numbers. */
  #nextAccepted = 1;
  #running = true;
  /** Wall time minus monotonic time, ms, as the node was last notified. */
  #wallOffset = Number.NEGATIVE_INFINITY;
  #limits: { readonly usage: readonly LimitUsage[]; readonly until: number } = {
    usage: [],
    until: 0,
  };
  /** Null until it is asked for after a turn: it changes only in turns. */
  #status: NodeStatus | null = null;
  /** Disk operations whose results are in the mailbox, in order. */
  readonly #undelivered: OpId[] = [];

  constructor(options: NodeOptions, ports: NodePorts) {
    this.#options = options;
    this.#ports = ports;
    this.#node = new Node(options, ports.prng, ports.machine, ports.crashPoints, ports.packing);
    this.#mailbox = new Mailbox(options.mailboxEventsMax);
    ports.clock.attach(this);
    ports.disk.attach(this);
    ports.store?.attach(this);
    ports.network.attach(this);
  }

  start(): void {
    this.#mailbox.offer("admin", { kind: "start" });
    this.#ports.clock.wakeSoon();
  }

  stop(): void {
    this.#mailbox.offer("admin", { kind: "stop" });
    this.#ports.clock.wakeSoon();
  }

  offer(request: ClientRequest): boolean {
    if (!this.#running) return false;
    if (request.kind === "cancel") {
      this.#mailbox.cancel(request);
      this.#ports.clock.wakeSoon();
      return true;
    }
    const mailClass = READS.has(request.kind) ? "client-read" : "client-write";
    return this.#offer(mailClass, { kind: "request", request });
  }

  discovered(finding: HostFinding): void {
    this.#offer("admin", finding);
  }

  status(): NodeStatus {
    const at = this.#ports.clock.now();
    // PERF: an idle node is asked several times between two turns, which was a fifth of its work.
    this.#status ??= this.#node.status(at);
    const { disk } = this.#status;
    const trouble = disk.damage ?? this.#ports.disk.trouble ?? null;
    const status = { ...this.#status, at };
    if (trouble !== disk.damage) status.disk = { ...disk, damage: trouble };
    const ofProcess = this.#ports.conditions?.();
    if (ofProcess?.length) status.conditions = [...status.conditions, ...ofProcess];
    return status;
  }

  progress(): NodeProgress {
    return this.#node.progress();
  }

  watch(listener: (now: Instant) => void): void {
    this.#watchers.push(listener);
  }

  raft(): RaftStatus | null {
    return this.#node.raftStatus();
  }

  log(): LogStatus {
    return this.#node.logStatus();
  }

  partition(place: TopicPlace): FoundPartition | Fault {
    return this.#node.partition(place);
  }

  producer(id: number, place: TopicPlace): ProducerState | undefined {
    return this.#node.producer(id, place);
  }

  settings(): SettingChanges {
    return this.#node.settings();
  }

  isOnlyVoter(): boolean {
    return this.#node.isOnlyVoter();
  }

  access(): AccessViews {
    return this.#node.access();
  }

  largestLimit(): number {
    return this.#node.largestLimit();
  }

  limits(): readonly LimitUsage[] {
    const now = this.#ports.clock.now();
    if (now < this.#limits.until) return this.#limits.usage;
    const usage = this.#node.limits(now);
    // PERF: idle rows are counted one by one, and tools ask every second. Many are counted less often.
    const rows = usage.filter(({ name }) => !name.endsWith("-bytes"));
    const idle = rows.reduce((sum, { size, inUse }) => sum + size - inUse, 0);
    this.#limits = { usage, until: idle < 5000 ? now : now + idle * 100 };
    return usage;
  }

  offload(): OffloadStatus | null {
    return this.#node.offload();
  }

  survey(): Survey | null {
    return this.#node.survey();
  }

  topicMetrics(): TopicMetrics {
    return this.#node.topicMetrics();
  }

  committedState(): EncodedState | null {
    return this.#node.committedState();
  }

  latestState(): EncodedState | null {
    return this.#node.latestState();
  }

  memory(): NodeMemory | null {
    return this.#node.memory();
  }

  checkTurn(): void {
    this.#node.checkTurn();
  }

  checkBounds(surroundings: Surroundings): void {
    assertAtMost("undelivered results", this.#undelivered, this.#mailbox.sizes().disk);
    this.#node.checkBounds(surroundings);
  }

  mail(): Readonly<Record<MailClass, number>> {
    return this.#mailbox.sizes();
  }

  // ---- the ports' inboxes ----

  alarm(): void {
    this.#turn(true);
  }

  fellDue(): void {
    this.#turn(false);
  }

  diskDone(opId: OpId, result: DiskResult): void {
    if (!this.#running) return;
    this.#mailbox.offer("disk", { kind: "disk-done", opId, result });
    this.#undelivered.push(opId);
    // PERF: the result of a write is delivered with that of its sync. Half of all turns were for
    // results that changed nothing yet.
    const isAwaited = result.kind === "failed" || this.#node.isAwaited(this.#undelivered);
    if (isAwaited) this.#ports.clock.wakeSoon();
  }

  storeDone(storeId: number, result: StoreResult): void {
    this.#offer("admin", { kind: "store-done", storeId, result });
  }

  nextLinkId(): LinkId {
    const link = this.#nextAccepted as LinkId;
    this.#nextAccepted += 2;
    return link;
  }

  linkOpened(
    link: LinkId,
    dialed: boolean,
    identity: readonly string[] | null,
    remote?: string,
  ): void {
    const from = remote === undefined ? {} : { remote };
    this.#offer("admin", { kind: "link-opened", link, dialed, identity, ...from });
  }

  linkFrame(link: LinkId, frame: FrozenBytes): boolean {
    // The lane is chosen by the dialer, which may be wrong: a long frame counts as bulk on either
    // lane.
    const mailClass = frame.length > CONTROL_BYTES_MAX ? "peer-bulk" : "peer-control";
    return this.#offer(mailClass, { kind: "link-frame", link, frame });
  }

  linkClosed(link: LinkId, why: string): void {
    this.#offer("peer-gone", { kind: "link-closed", link, why });
  }

  #offer(mailClass: Parameters<Mailbox["offer"]>[0], event: NodeEvent): boolean {
    if (!this.#running || !this.#mailbox.offer(mailClass, event)) return false;
    this.#ports.clock.wakeSoon();
    return true;
  }

  // ---- the turn ----

  /**
   * Handles a limited number of messages, reads the clock once, and then lets time pass. After a
   * pause, the heartbeat that prevents an election is therefore processed before the alarm that it
   * came too late for. Time does not pass while messages of peers are waiting, except for a
   * leader's own heartbeats.
   */
  #turn(isAllRead: boolean): void {
    if (!this.#running) return;
    this.#status = null;
    const events = this.#mailbox.take(this.#options.turnEventsMax);
    if (this.#undelivered.length > 0) this.#undelivered.splice(0, countDiskResults(events));
    const now = this.#ports.clock.now();
    const mayPass = isAllRead && !this.#mailbox.peersWait;
    if (!mayPass && this.#node.deadline <= now) events.push({ kind: "beat" });
    const wall = this.#ports.clock.wall();
    if (Math.abs(wall - now / 1000 - this.#wallOffset) > WALL_CHANGE_MS_MIN) {
      this.#wallOffset = wall - now / 1000;
      events.push({ kind: "wall", wall });
    }
    this.#ports.recorder?.turnBegins(now, events);
    for (const event of events) this.#node.step(now, event);
    const isDue = mayPass && this.#node.deadline <= now;
    if (isDue) this.#node.step(now, { kind: "deadline" });
    const output = this.#node.takeOutput();
    // A user's state machine may have asked in the middle of the turn.
    this.#status = null;
    this.#ports.recorder?.turnEnds(isDue, output);
    if (this.#ports.crashPoints?.survives() === false) {
      this.#running = false;
      return;
    }
    if (output !== null) this.#perform(output);
    if (!this.#running) return;
    for (const watcher of this.#watchers) watcher(now);
    if (this.#mailbox.size > 0) {
      this.#ports.clock.wakeSoon();
      return;
    }
    const { deadline } = this.#node;
    if (deadline !== NEVER) this.#ports.clock.wakeAt(deadline);
  }

  #perform(output: NodeOutput): void {
    const { disk, store, network, clients, telemetry, stopped } = this.#ports;
    for (const operation of output.operations) disk.submit(operation);
    if (output.storeRequests !== undefined)
      for (const request of output.storeRequests) {
        if (store === undefined) this.storeDone(request.storeId, NO_STORE);
        else store.submit(request);
      }
    if (output.dials.length + output.sends.length + output.closes.length > 0)
      performOnLinks(network, output);
    for (const answer of output.answers) clients.answer(answer);
    if (output.notices.length > 0) for (const notice of output.notices) telemetry.notice(notice);
    if (output.stopped !== null) {
      this.#running = false;
      stopped(output.stopped);
    }
  }
}

function performOnLinks(network: Network, { dials, sends, closes }: NodeOutput): void {
  for (const { link, peer, address, lane } of dials) network.dial(link, peer, address, lane);
  // A message that does not fit into its link's queue is lost. Raft sends again what is not answered.
  for (const { link, parts } of sends) network.send(link, parts);
  for (const { link, why } of closes) network.close(link, why);
}

/** The number of disk results at the start of these events. */
function countDiskResults(events: readonly NodeEvent[]): number {
  let count = 0;
  while (events[count]?.kind === "disk-done") count++;
  return count;
}

/** A clock difference below this is not reported. */
const WALL_CHANGE_MS_MIN = 1000;

/** Longer frames carry entries. */
const CONTROL_BYTES_MAX = 1024;

const READS: ReadonlySet<ClientRequest["kind"]> = new Set([
  "fetch-partitions",
  "check-tail",
  "read-cursors",
  "begin-backup",
  "read-backup",
]);
