// A cluster on the simulator's clocks, disks and object store, which a test drives step by step. Its
// network loses nothing unless the test says so.

import { expect } from "vitest";
import { SIM_PACKING } from "../../../sim/clients/sim-packing.ts";
import { shortAnswer } from "../../../sim/cluster/requests.ts";
import { SimClock, SimWall, WALL_AT_START_MS } from "../../../sim/world/sim-clock.ts";
import { SimDisk } from "../../../sim/world/sim-disk.ts";
import { SIM_STORE_ADDRESS, SimStore, type StoreSettings } from "../../../sim/world/sim-store.ts";
import { Timeline } from "../../../sim/world/timeline.ts";
import { concat, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { encodeUtf8 } from "../../../src/core/base/encoding/utf8.ts";
import { FEATURE_LEVEL_MAX } from "../../../src/core/base/features.ts";
import {
  type LinkId,
  millis,
  type NodeId,
  type RequestId,
  type WallMs,
} from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { Control, Draft, Entry } from "../../../src/core/entries/entry.ts";
import { draftOf } from "../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS, type TopicSettings } from "../../../src/core/entries/topics.ts";
import { createNode } from "../../../src/core/node/create-node.ts";
import type { NodeHost } from "../../../src/core/node/ports.ts";
import type { NodeOptions, Stopped } from "../../../src/core/node/protocol.ts";
import type { Answer, ClientRequest } from "../../../src/core/ports/client-requests.ts";
import type { Clients } from "../../../src/core/ports/clients.ts";
import type { NetworkInbox } from "../../../src/core/ports/network.ts";
import type { StoreOperation, StoreResult } from "../../../src/core/ports/object-store.ts";
import type { StateMachine } from "../../../src/core/state/state-machine.ts";
import type { FoundPartition } from "../../../src/core/state/topic-state.ts";
import { SETTINGS } from "../node/node-options.ts";

const DISK = { operationMeanMicros: 40, syncMeanMicros: 500, slowPerMille: 0, capacityBytes: 0 };
const STORE = {
  meanMicros: 5000,
  timeoutMs: 300,
  lateMsMax: 0,
  refusedPerMille: 0,
  lostAnswerPerMille: 0,
  latePerMille: 0,
  shortReadPerMille: 0,
};
const SMALL: Partial<NodeOptions> = {
  offloadTo: SIM_STORE_ADDRESS,
  segmentBytesMax: 16_384,
  indexEntriesMax: 128,
  reserveEntriesBytes: 8192,
  requestsWaitingMax: 64,
  cleanAfter: millis(500),
  logSizes: { objectBlockBytes: 2000, objectBytesMin: 1, objectBytesMax: 10_000 },
};

export interface Member {
  readonly name: NodeId;
  readonly disk: SimDisk;
  readonly wall: SimWall;
  host: NodeHost;
  /** Null while it is down. */
  life: { clock: SimClock; inbox?: NetworkInbox; links: Map<LinkId, LinkEnd> } | null;
  stopped?: Stopped;
  machine?: StateMachine;
  options?: Partial<NodeOptions>;
  storeSettings?: StoreSettings;
  isCutOff?: boolean;
  /** Gets the node's answers instead of the cluster. */
  clients?: Clients;
}

interface LinkEnd {
  readonly member: Member;
  readonly life: Member["life"];
  readonly link: LinkId;
}

/** Gives the result of an operation instead of the store; undefined lets the store answer. */
type Interception = (by: Member, operation: StoreOperation) => StoreResult | "never" | undefined;

export const AWAY: StoreResult = { kind: "failed", reason: "unavailable", what: "it is away" };

export class Cluster {
  readonly timeline: Timeline;
  readonly store: SimStore;
  readonly members: Member[];
  readonly notices: Notice[] = [];
  readonly operations: StoreOperation[] = [];
  intercept: Interception = () => undefined;
  readonly #options: Partial<NodeOptions>;
  readonly #answers = new Map<RequestId, Answer>();
  readonly #prng: Prng;
  #count = 0;

  /** With `copyOf`, it starts from copies of that cluster's disks, and uses the same store. */
  constructor(size = 3, options: Partial<NodeOptions> = {}, copyOf?: Cluster) {
    this.#options = options;
    this.#prng = new Prng(copyOf === undefined ? "cluster" : "copy");
    this.timeline = copyOf?.timeline ?? new Timeline();
    this.store = copyOf?.store ?? new SimStore(this.timeline, STORE, this.#prng.fork("store"));
    const hooks = { submitted: () => undefined, reached: () => true, applied: () => true };
    this.members = ["a", "b", "c"].slice(0, size).map((name, nth) => {
      const disk = new SimDisk(this.timeline, DISK, this.#prng.fork(name), hooks);
      if (copyOf !== undefined) disk.replace((copyOf.members[nth] as Member).disk.readImage());
      return { name, disk, wall: new SimWall(this.timeline, 0), life: null } as Member;
    });
    for (const member of this.members) this.start(member);
    const level = options.featureLevelMax ?? FEATURE_LEVEL_MAX;
    this.until(() => this.#leader?.host.status().featureLevel === level);
  }

  start(member: Member): void {
    const { timeline } = this;
    const prng = this.#prng.fork(`life ${++this.#count}`);
    const quiet = { origin: 0, driftPpm: 0, rings: () => undefined, rang: () => undefined };
    const clock = new SimClock(timeline, { ...quiet, wall: member.wall, prng: prng.fork("clock") });
    const life: NonNullable<Member["life"]> = { clock, links: new Map() };
    member.life = life;
    const members = this.members.map(({ name }) => ({ id: name, address: `${name}:1` }));
    const identity = { name: member.name, address: `${member.name}:1`, clusterId: "ab".repeat(16) };
    member.host = createNode(
      { ...SETTINGS, ...SMALL, ...identity, members, ...this.#options, ...member.options },
      {
        clock,
        prng,
        disk: member.disk,
        packing: SIM_PACKING,
        recorder: null,
        crashPoints: null,
        machine: member.machine ?? null,
        store: this.#storeOf(member, life),
        network: this.#networkOf(member, life),
        clients: { answer: (answer) => (member.clients ?? this).answer(answer) },
        telemetry: { notice: (notice) => this.notices.push(notice) },
        stopped: (how) => Object.assign(member, { stopped: how }),
      },
    );
    member.host.start();
  }

  crash(member: Member): void {
    member.life?.clock.halt();
    for (const end of member.life?.links.values() ?? []) this.#hangUp(end);
    member.life = null;
    member.disk.crash("process");
  }

  /** Restarts members with other settings of the store. */
  restart(members: readonly Member[], storeSettings: StoreSettings = {}): void {
    for (const member of members) this.crash(member);
    for (const member of members) this.start(Object.assign(member, { storeSettings }));
    this.wait(1500);
  }

  #storeOf(member: Member, life: Member["life"]) {
    const deliver = (arrive: () => void) => member.life === life && arrive();
    const port = this.store.plug({ ...member.storeSettings, name: member.name, deliver });
    const submit: typeof port.submit = (request) => {
      if (request.operation.kind === "keys") return port.submit(request);
      this.operations.push(request.operation);
      const result = this.intercept(member, request.operation);
      const inbox = member.host as never as Parameters<typeof port.attach>[0];
      if (result === undefined) port.submit(request);
      else if (result !== "never")
        this.timeline.after(1000, () => deliver(() => inbox.storeDone(request.storeId, result)));
    };
    return { attach: port.attach, submit };
  }

  #networkOf(member: Member, life: NonNullable<Member["life"]>) {
    return {
      attach: (inbox: NetworkInbox) => Object.assign(life, { inbox }),
      dial: (link: LinkId, name: NodeId) =>
        this.timeline.after(100, () => {
          const peer = this.members.find((each) => each.name === name) as Member;
          const far = peer.life?.inbox?.nextLinkId();
          if (member.life !== life) return;
          if (far === undefined) return life.inbox?.linkClosed(link, "refused");
          life.links.set(link, { member: peer, life: peer.life, link: far });
          peer.life?.links.set(far, { member, life, link });
          peer.life?.inbox?.linkOpened(far, false, null);
          life.inbox?.linkOpened(link, true, null);
        }),
      send: (link: LinkId, parts: readonly Uint8Array[]) => {
        const end = life.links.get(link);
        if (end === undefined || member.isCutOff || end.member.isCutOff) return true;
        const frame = freeze(concat(parts));
        this.timeline.after(200, () => {
          if (end.member.life === end.life) end.life?.inbox?.linkFrame(end.link, frame);
        });
        return true;
      },
      close: (link: LinkId) => {
        const end = life.links.get(link);
        if (end !== undefined) this.#hangUp(end);
      },
    };
  }

  #hangUp({ member, life, link }: LinkEnd): void {
    this.timeline.after(300, () => member.life === life && life?.inbox?.linkClosed(link, "closed"));
  }

  // ---- time ----

  get time(): WallMs {
    return Math.floor(WALL_AT_START_MS + this.timeline.now / 1000) as WallMs;
  }

  wait(ms: number): void {
    this.timeline.advanceTo(this.timeline.now + millis(ms));
  }

  until(isDone: () => unknown, stepMs = 5): void {
    for (let waitedMs = 0; !isDone(); waitedMs += stepMs) {
      if (waitedMs > 60_000) expect.fail(`not within a minute: ${isDone}; ${this.logged("held")}`);
      this.wait(stepMs);
    }
  }

  // ---- requests ----

  get #leader(): Member | undefined {
    return this.members.find((each) => {
      return each.life !== null && !each.isCutOff && each.host.raft()?.role === "leader";
    });
  }

  get leader(): Member {
    this.until(() => this.#leader);
    return this.#leader as Member;
  }

  get followers(): Member[] {
    const { leader } = this;
    return this.members.filter((member) => member !== leader);
  }

  answer(answer: Answer): void {
    this.#answers.set(answer.requestId, answer);
  }

  /** Returns a function that gives the answer, once there is one. */
  offer(request: object, member = this.leader): () => Answer | undefined {
    const requestId = ++this.#count as RequestId;
    member.host.offer({ ...request, requestId } as ClientRequest);
    return () => this.#answers.get(requestId);
  }

  ask(request: object, member = this.leader): Answer {
    const answer = this.offer(request, member);
    this.until(answer, 1);
    return answer() as Answer;
  }

  append(draft: Draft, more: object = {}): Answer {
    return this.ask({ kind: "append", draft, expectedEndOffset: null, ...more });
  }

  control(control: Control, more: object = {}): void {
    expect(this.append(controlDraft(control, this.time), more)).toMatchObject({ kind: "appended" });
  }

  create(name: string, own: Partial<TopicSettings> = {}, partitions = 1): void {
    const settings = { ...TOPIC_SETTINGS, offload: true, localRetentionMs: 1000, ...own };
    this.control({ kind: "topic", change: { kind: "create", name, partitions, settings } });
  }

  configure(name: string, settings: Partial<TopicSettings>, partitions: number | null = null) {
    const change = { kind: "configure", name, partitions, settings } as const;
    return this.append(controlDraft({ kind: "topic", change }, this.time));
  }

  trim(name: string, startOffset: number, partition = 0): void {
    this.control({ kind: "trim", startOffset } as Control, { topic: { name, partition } });
  }

  record(timestampDelta = 0): Draft {
    return draftOf(
      [{ value: encodeUtf8(`${this.#count}`.padEnd(400)), timestampDelta }],
      this.time,
    );
  }

  put(name: string, count: number, partition = 0): void {
    for (let nth = 0; nth < count; nth++)
      expect(this.append(this.record(), { topic: { name, partition } }).kind).toBe("appended");
  }

  partition(name: string, partition = 0, member = this.leader): FoundPartition {
    return member.host.partition({ name, partition }) as FoundPartition;
  }

  /** Waits until no record of the partition is local, but for a rest that is not worth an object. */
  offloadAll(name: string, partition = 0, restMax = 0): void {
    const { endOffset } = this.partition(name, partition);
    this.until(() => this.partition(name, partition).localStart >= endOffset - restMax);
    this.wait(100);
  }

  fetchOf(name: string, part: object = {}, partition = 0) {
    const parts = [{ topic: { name, partition }, from: 0, bytesMax: 1e6, wait: false, ...part }];
    return { kind: "fetch-partitions", parts, bytesMax: Infinity };
  }

  read(name: string, part: object = {}, partition = 0, member = this.leader) {
    return shortAnswer(this.ask(this.fetchOf(name, part, partition), member));
  }

  /** The offsets that a reader gets from the start to the end. */
  offsets(name: string, partition = 0, member = this.leader): number[] {
    const { startOffset, stableOffset } = this.partition(name, partition, member);
    const entries: Entry[] = [];
    for (let from: number = startOffset; from < stableOffset;) {
      const answer = this.read(name, { from }, partition, member);
      if (answer.kind !== "fetched") expect.fail(JSON.stringify(answer));
      entries.push(...answer.entries);
      from = answer.nextOffset ?? (answer.entries.at(-1)?.partition?.offset ?? Number.NaN) + 1;
    }
    return entries.map((entry) => entry.partition?.offset as number);
  }

  // ---- what has happened ----

  /** The names in the store without the claims, oldest first. */
  get objects(): string[] {
    return [...this.store.objects.keys()].filter((name) => !name.includes("/claims/"));
  }

  /** The reasons that the events with this word have given. */
  logged(word: string): string {
    const found = this.notices.filter(({ what }) => what.includes(word));
    return found.map(({ facts }) => facts.why).join("\n");
  }
}

export const range = (from: number, to: number) =>
  Array.from({ length: to - from }, (_, nth) => from + nth);

export const isUpload = (operation: StoreOperation) =>
  operation.kind === "put" && !operation.prefix.includes("/claims/");
