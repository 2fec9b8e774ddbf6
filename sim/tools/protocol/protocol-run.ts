// Runs a plan with the processes of a protocol: clients ask, faults strike, and after every step
// the invariant of the protocol must hold.

import { refuseUnknown } from "../../../src/client/options.ts";
import type { DiskOperation } from "../../../src/core/base/disk.ts";
import type { Instant, NodeId } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { drawUuid, replaceGlobal, withDeterminismGuard } from "../../observe/determinism-guard.ts";
import { Digest } from "../../observe/digest.ts";
import { runWatcher } from "../../observe/run-watch.ts";
import type { FaultTarget, Plan, PlannedFault } from "../../plan/plan.ts";
import { ArmedCrashes } from "../../world/armed-crashes.ts";
import { CommonFaults, isCommon } from "../../world/common-faults.ts";
import type { CrashKind, CrashLoss } from "../../world/disk-view.ts";
import { nameOf } from "../../world/server.ts";
import { SimNetwork } from "../../world/sim-network.ts";
import { Timeline } from "../../world/timeline.ts";
import { checkLinearizable } from "../linearizability/check.ts";
import { checkModel } from "../linearizability/model.ts";
import { checkPlan, isProven } from "../plan-proof.ts";
import { warnOfWeakTest } from "../warnings.ts";
import { type HostParts, ProcessHost, type ProcessWitness } from "./process-host.ts";
import type {
  ClientJob,
  ClientStep,
  Process,
  Protocol,
  ProtocolCall,
  ProtocolView,
} from "./protocol.ts";
import { ProtocolClients } from "./protocol-clients.ts";

/** A run of a protocol. Equal plans give equal reports. */
export interface ProtocolReport {
  readonly seed: string;
  /**
   * "safety": the invariant did not hold. "liveness": something was missing at the end. "unknown": no
   * fault of a written plan has struck, or the check of the `model` has run out of its budget.
   */
  readonly verdict: "pass" | "safety" | "liveness" | "crash" | "unknown";
  /** What was wrong, and when in milliseconds; null if the run passed. */
  readonly violation: { readonly what: string; readonly atMs: number } | null;
  /** Why the verdict is "unknown". */
  readonly doubt?: string;
  /** 16 hex digits over all events. */
  readonly digest: string;
  readonly steps: number;
  /** The faults of the plan that have not struck. */
  readonly missed: readonly PlannedFault[];
  readonly calls: readonly ProtocolCall[];
}

/** Sees everything that happens in a run. All methods are optional. */
export interface ProtocolObserver extends Partial<ProcessWitness> {
  attach?(run: ProtocolRun): void;
  pathsCut?(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
  pathsMended?(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void;
  asked?(id: number, call: ProtocolCall): void;
  healed?(): void;
}

type RunEnding = Pick<ProtocolReport, "verdict" | "violation" | "doubt">;

/** After the last fault, and before `atEnd` is called. */
const SETTLE_MICROS = 10_000_000;
const PASS: RunEnding = { verdict: "pass", violation: null };
const FIELDS: readonly (keyof Protocol)[] = [
  "processes",
  "process",
  "request",
  "model",
  "invariant",
  "atEnd",
  "describe",
];

// biome-ignore lint/suspicious/noExplicitAny: a protocol of any messages can run
export type AnyProtocol = Protocol<any, any, any, any>;

/** Runs a plan with the processes of a protocol. Equal plans give equal reports. */
export function runProtocol(
  protocol: AnyProtocol,
  plan: Plan,
  observers: readonly ProtocolObserver[] = [],
): ProtocolReport {
  checkPlan(plan);
  if (protocol.constructor === Object) refuseUnknown("a protocol", protocol, FIELDS);
  if (!(protocol.invariant ?? protocol.model ?? protocol.atEnd))
    throw new TypeError(
      "a protocol needs an `invariant`, a `model` or `atEnd`, or nothing is checked",
    );
  if (protocol.model !== undefined) checkModel(protocol.model);
  if (plan.nodes !== protocol.processes)
    warnOfWeakTest(
      `the protocol has ${protocol.processes} processes, but its plan runs ${plan.nodes}`,
    );
  const report = runSilently(protocol, plan, observers);
  if (report.verdict !== "pass") return report;
  return isProven(plan, (fault) => !report.missed.includes(fault))
    ? report
    : { ...report, verdict: "unknown", doubt: "no fault has struck, so the run proves nothing" };
}

/** As `runProtocol`, without its checks and warnings. Shrinking tries many plans that prove nothing. */
export function runSilently(
  protocol: AnyProtocol,
  plan: Plan,
  observers: readonly ProtocolObserver[] = [],
): ProtocolReport {
  return withDeterminismGuard(() => {
    // `RaftNode` draws a UUID at each start. The guard restores the real function afterwards.
    const uuids = new Prng(plan.seed).fork("uuids");
    replaceGlobal(crypto, "randomUUID", () => drawUuid(uuids));
    return new ProtocolRun(protocol, plan, observers).run();
  });
}

export class ProtocolRun {
  readonly hosts: readonly ProcessHost[];
  readonly #protocol: AnyProtocol;
  readonly plan: Plan;
  readonly #timeline = new Timeline();
  readonly #digest = new Digest();
  readonly #observers: readonly ProtocolObserver[];
  readonly #network: SimNetwork;
  readonly #mishaps: CommonFaults;
  readonly #armed = new ArmedCrashes();
  readonly #clients: ProtocolClients;
  readonly #memory = new Map<unknown, unknown>();
  /** The faults that have struck. A crash at a disk operation is known by its `effect`. */
  readonly #struck = new Set<object>();
  #steps = 0;
  /** The process that answered last. Faults of a plan that concern the leader strike it. */
  #busiest = 0;
  #failure: RunEnding | null = null;

  constructor(protocol: AnyProtocol, plan: Plan, observers: readonly ProtocolObserver[]) {
    const prng = new Prng(plan.seed);
    this.#protocol = protocol;
    this.plan = plan;
    this.#observers = observers;
    this.#network = new SimNetwork(
      this.#timeline,
      plan.network,
      prng.fork("network"),
      (_from, _to, _lane, frame) => this.#digest.mixBytes(frame),
    );
    const clients = prng.fork("clients");
    const random = () => clients.below(2 ** 30) / 2 ** 30;
    const parts: HostParts = {
      plan,
      timeline: this.#timeline,
      network: this.#network,
      prng: prng.fork("servers"),
      names: Array.from({ length: plan.nodes }, (_, place) => nameOf(place)),
      makeProcess: (name) => protocol.process(name),
      effect: (host, operation, edge) => this.#effect(host, operation, edge),
      witness: this.#witness(),
    };
    this.hosts = parts.names.map((_, place) => new ProcessHost(place, parts));
    this.#clients = new ProtocolClients({
      timeline: this.#timeline,
      hosts: this.hosts,
      makeJob: (nth) => protocol.request?.(nth, random) as ClientStep | ClientJob,
      asked: (id, call) => this.#notify("asked", id, call),
    });
    for (const { address, name } of this.hosts) this.#network.reuse(address, name);
    const find = (target: FaultTarget) => this.#find(target);
    this.#mishaps = new CommonFaults(this.#timeline, this.#network, this.hosts, find, {
      pathsCut: (...cut) => this.#notify("pathsCut", ...cut),
      pathsMended: (...cut) => this.#notify("pathsMended", ...cut),
    });
  }

  /** Microseconds since the run began. */
  get now(): Instant {
    return this.#timeline.now;
  }

  get calls(): readonly ProtocolCall[] {
    return this.#clients.calls;
  }

  get nodes(): readonly ProcessHost[] {
    return this.hosts;
  }

  run(): ProtocolReport {
    this.#notify("attach", this);
    const watcher = runWatcher();
    watcher?.attach(this);
    this.#schedule();
    for (const host of this.hosts) host.start();
    while (this.#failure === null && this.#timeline.next !== Number.POSITIVE_INFINITY) {
      try {
        this.#timeline.advance();
        watcher?.afterTurn();
      } catch (error) {
        this.#crashed(error);
      }
    }
    const ending = this.#failure ?? PASS;
    const [digest, steps] = [this.#digest.toString(), this.#steps];
    const missed = this.plan.mishaps.filter(
      (fault) => !this.#struck.has((fault.kind === "crash" && fault.effect) || fault),
    );
    return { seed: this.plan.seed, ...ending, digest, steps, missed, calls: this.calls };
  }

  view(): ProtocolView<Process> {
    const up = this.hosts.filter(({ process }) => process !== null);
    const processes = new Map(up.map(({ name, process }) => [name as string, process as Process]));
    return { now: this.now / 1000, processes, calls: this.calls, memory: this.#memory };
  }

  describe({ process }: ProcessHost): string {
    return process === null ? "" : (this.#protocol.describe?.(process) ?? "");
  }

  // ---- the plan ----

  #schedule(): void {
    const { mishaps, operations, healAtMs } = this.plan;
    for (const fault of mishaps)
      if (fault.atMs < healAtMs) this.#timeline.at(fault.atMs * 1000, () => this.#strike(fault));
    for (const operation of operations) {
      if (operation.kind !== "append" || this.#protocol.request === undefined) continue;
      const { client, atMs, times, everyMs } = operation;
      for (let nth = 0; nth < times; nth++)
        this.#timeline.at((atMs + nth * everyMs) * 1000, () => this.#clients.begin(client));
    }
    this.#timeline.at(healAtMs * 1000, () => this.#heal());
  }

  #strike(fault: PlannedFault): void {
    if (isCommon(fault) || (fault.kind === "crash" && fault.effect === null))
      this.#struck.add(fault);
    if (isCommon(fault)) this.#mishaps.begin(fault);
    else if (fault.kind === "crash") {
      const { node, how, downMs, effect } = fault;
      const host = this.#find(node);
      if (effect === null) this.#crash(host, how, downMs);
      else this.#armed.arm({ place: host.place, how, downMs, effect });
    }
  }

  #crash(host: ProcessHost, how: CrashKind, downMs: number): void {
    if (!host.isUp) return;
    host.crash(how);
    this.#timeline.after(downMs * 1000, () => host.maybeStart());
  }

  /** False if the process is gone. */
  #effect(host: ProcessHost, operation: DiskOperation, edge: "before" | "after"): boolean {
    const struck = this.#armed.due(host, operation, edge);
    if (struck === null) return true;
    this.#struck.add(struck.effect);
    this.#crash(host, struck.how, struck.downMs);
    return false;
  }

  /** Ends all faults. From here on the processes have to reach what `atEnd` asks for. */
  #heal(): void {
    this.#clients.stop();
    this.#armed.disarm();
    this.#mishaps.endAll();
    this.#network.calm();
    for (const host of this.hosts) host.maybeStart();
    this.#notify("healed");
    this.#timeline.after(SETTLE_MICROS, () => {
      const ending = this.#checkCalls();
      const what =
        ending.verdict === "safety" ? null : (this.#protocol.atEnd?.(this.view()) ?? null);
      if (what !== null) this.#fail("liveness", what);
      this.#failure ??= ending;
    });
  }

  #find(target: FaultTarget): ProcessHost {
    const place = target === "leader" ? this.#busiest : target;
    return this.hosts[place] as ProcessHost;
  }

  // ---- clients ----

  #answered(id: number, answer: unknown): void {
    const { to } = this.#clients.answered(id, answer);
    this.#busiest = this.hosts.findIndex(({ name }) => name === to);
  }

  /** A search notices if no run gets an answer, so a single run may have none. */
  #checkCalls(): RunEnding {
    const { model } = this.#protocol;
    if (model === undefined || this.calls.every(({ answeredAt }) => answeredAt === null))
      return PASS;
    const history = this.calls.map(({ client, request, askedAt, answeredAt, answer }) => ({
      client,
      input: request,
      start: askedAt,
      ...(answeredAt !== null && { end: answeredAt, result: answer }),
    }));
    const { verdict, explanation } = checkLinearizable(model, history);
    if (verdict === "pass") return PASS;
    if (verdict === "unknown") return { verdict, violation: null, doubt: explanation };
    return { verdict: "safety", violation: { what: explanation, atMs: this.now / 1000 } };
  }

  // ---- what happened ----

  #witness(): ProcessWitness {
    return {
      started: (host) => this.#notify("started", host),
      crashed: (host: ProcessHost, kind: CrashKind, loss: CrashLoss) =>
        this.#notify("crashed", host, kind, loss),
      paused: (host) => this.#notify("paused", host),
      resumed: (host) => this.#notify("resumed", host),
      stepped: (host, event, outputs) => this.#stepped(host, event, outputs),
    };
  }

  #stepped(...step: Parameters<ProcessWitness["stepped"]>): void {
    const [host, event, outputs] = step;
    this.#steps++;
    for (const output of outputs)
      if (output.kind === "answer") this.#answered(output.id, output.answer);
    this.#digest.mix(host.place);
    this.#digest.mixText(event.kind);
    this.#digest.mixCount(this.now);
    this.#notify("stepped", ...step);
    const what = this.#protocol.invariant?.(this.view()) ?? null;
    if (what !== null) this.#fail("safety", what);
  }

  #crashed(error: unknown): void {
    const host = this.hosts.find(({ isInTurn }) => isInTurn);
    const thrown = error instanceof Error ? `${error.name}: ${error.message}` : String(error);
    this.#fail("crash", host === undefined ? thrown : `${host.name} threw ${thrown}`);
  }

  #fail(verdict: ProtocolReport["verdict"], what: string): void {
    this.#failure ??= { verdict, violation: { what, atMs: this.now / 1000 } };
  }

  #notify<H extends keyof ProtocolObserver>(
    hook: H,
    ...facts: Parameters<NonNullable<ProtocolObserver[H]>>
  ): void {
    for (const observer of this.#observers) {
      const method = observer[hook] as ((...facts: unknown[]) => void) | undefined;
      method?.apply(observer, facts);
    }
  }
}
