// Checks that each warning, refusal, delay and election has a cause that the simulator has injected. A node that
// wrongly believes itself damaged, or gives up its leadership, still keeps every other promise.

import type { DiskOperation } from "../../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { Instant } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import { nameOf } from "../../../src/core/entries/cluster-members.ts";
import { isForwardType } from "../../../src/core/node/wire/forward-wire.ts";
import { HELLO } from "../../../src/core/node/wire/wire.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import { describeValue } from "../../observe/format.ts";
import type { Computer, Stage } from "../../observe/observer.ts";
import type { PlannedFault } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";
import {
  CAUSES,
  causesAfterHealing,
  causesOfFault,
  causesOfSetup,
  type InjectedCause,
} from "./injected.ts";
import {
  DISTURBANCE,
  explanationOfDelay,
  explanationOfNotice,
  explanationOfRefusal,
  type SymptomSource,
} from "./symptoms.ts";

export class ExplainedSymptoms extends Checker {
  readonly #injected = new Set<InjectedCause>();
  /** The first election, and one for each request that may move the leadership. */
  #freeElections = 1;
  /** By node and number. Only kept while a delay could still be without a cause. */
  readonly #open = new Map<string, { readonly request: ShortRequest; readonly at: Instant }>();
  /** When each node last wrote a part of a snapshot. */
  readonly #receivedAt = new Map<string, number>();
  #transferEndedAt = Number.NEGATIVE_INFINITY;
  #hasTransferBegun = false;

  override attach(stage: Stage): void {
    super.attach(stage);
    this.#inject(causesOfSetup(stage.plan));
  }

  mishapBegan(fault: PlannedFault): void {
    this.#inject(causesOfFault(fault));
  }

  healed(): void {
    this.#inject(causesAfterHealing(this.stage.plan));
  }

  /** A short link drops frames under load. Hellos, and changes that are passed to the leader, are not sent again. */
  frameRefused(_from: Computer, frame: FrozenBytes): void {
    if (isForwardType(frame[1]) || frame[1] === HELLO) this.#inject(["network"]);
  }

  operationSubmitted({ name }: Computer, operation: DiskOperation): void {
    if (operation.kind === "write-at" && operation.file.endsWith(".incoming"))
      this.#receivedAt.set(name, this.stage.now);
  }

  offered({ name }: Computer, request: ShortRequest): void {
    const { kind, requestId } = request;
    if (kind === "change-membership") this.#inject(["members"]);
    if (kind !== "cancel" && !DISTURBANCE.some((cause) => this.#injected.has(cause)))
      this.#open.set(`${name} ${requestId}`, { request, at: this.stage.now });
    if (kind === "transfer-leadership" || kind === "change-membership") this.#freeElections++;
    this.#hasTransferBegun ||= kind === "transfer-leadership";
  }

  noticed(node: Computer, notice: Notice): void {
    const { what, facts } = notice;
    if (what === "became-leader" && --this.#freeElections < 0)
      this.#check(node, "takes over as leader unasked", DISTURBANCE);
    const about = facts["condition"] ?? facts["reason"];
    const symptom = about === undefined ? what : `${what} (${about})`;
    this.#check(node, `logs the warning ${symptom}`, explanationOfNotice(notice));
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const key = `${node.name} ${answer.requestId}`;
    const { request, at = this.stage.now } = this.#open.get(key) ?? {};
    this.#open.delete(key);
    if (answer.kind === "fault" && !this.#isLeftByTransfer(request, answer.fault)) {
      const causes = explanationOfRefusal(answer.fault, this.#isFairTransfer(node, request, at));
      const what = request === undefined ? "a request" : `"${request.kind}"`;
      if (causes !== "clients")
        this.#check(node, `refuses ${what} with ${describeValue(answer.fault)}`, causes);
    }
    if (request === undefined) return;
    if (request.kind === "transfer-leadership") this.#transferEndedAt = this.stage.now;
    const ms = Math.round((this.stage.now - at) / 1000);
    const causes = explanationOfDelay(request, ms, (this.#receivedAt.get(node.name) ?? -1) >= at);
    this.#check(node, `answers "${request.kind}" after ${ms} ms`, causes);
  }

  /** A follower that has passed a change on does not wait for a leader that was replaced. */
  #isLeftByTransfer(request: ShortRequest | undefined, { code }: Fault): boolean {
    const mayForward = request?.kind === "append" && request.mayForward === true;
    return mayForward && code === "outcome-unknown" && this.#hasTransferBegun;
  }

  /** Whether it names a voter, and no other transfer was open meanwhile. */
  #isFairTransfer({ raft }: Computer, request: ShortRequest | undefined, since: Instant): boolean {
    if (request?.kind !== "transfer-leadership" || this.#transferEndedAt >= since) return false;
    const voters = raft?.membership.voters.map(nameOf) ?? [];
    if (request.to === null ? voters.length < 2 : !voters.includes(request.to)) return false;
    return ![...this.#open.values()].some((other) => other.request.kind === request.kind);
  }

  #inject(causes: readonly InjectedCause[]): void {
    for (const cause of causes) this.#injected.add(cause);
  }

  #check(node: Computer, symptom: string, causes: SymptomSource): void {
    if (causes === "clients" || causes.some((cause) => this.#injected.has(cause))) return;
    const missing = causes.map((cause) => CAUSES[cause]).join(", or ");
    const second = causes.length >= DISTURBANCE.length ? "any fault that can cause that" : missing;
    this.fail("symptom-caused", node, `${node.name} ${symptom}`, `the run has not had ${second}`);
  }
}
