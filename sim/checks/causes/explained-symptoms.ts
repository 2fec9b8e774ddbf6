// Checks that each warning, refusal and election has a cause that the simulator has injected. A node that
// wrongly believes itself damaged, or gives up its leadership, still keeps every other promise.

import type { Notice } from "../../../src/core/base/notice.ts";
import type { Answer, ClientRequest } from "../../cluster/requests.ts";
import type { Computer, Stage } from "../../observe/observer.ts";
import type { PlannedFault } from "../../plan/plan.ts";
import { Checker } from "../checker.ts";
import {
  CAUSES,
  type Cause,
  causesAfterHealing,
  causesOfFault,
  causesOfSetup,
} from "./injected.ts";
import {
  DISTURBANCE,
  type Explanation,
  explanationOfNotice,
  explanationOfRefusal,
} from "./symptoms.ts";

export class ExplainedSymptoms extends Checker {
  readonly #injected = new Set<Cause>();
  /** The first election, and one for each request that may move the leadership. */
  #freeElections = 1;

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

  offered(_node: Computer, { kind }: ClientRequest): void {
    if (kind === "transfer-leadership" || kind === "change-membership") this.#freeElections++;
  }

  noticed(node: Computer, notice: Notice): void {
    const { what, facts } = notice;
    if (what === "became-leader" && --this.#freeElections < 0)
      this.#check(node, "takes over as leader unasked", DISTURBANCE);
    const about = facts["condition"] ?? facts["reason"];
    const symptom = about === undefined ? what : `${what} (${about})`;
    this.#check(node, `logs the warning ${symptom}`, explanationOfNotice(notice));
  }

  answered(node: Computer, answer: Answer): void {
    if (answer.kind !== "fault") return;
    const { fault } = answer;
    this.#check(node, `refuses a request with ${fault.code}`, explanationOfRefusal(fault));
  }

  #inject(causes: readonly Cause[]): void {
    for (const cause of causes) this.#injected.add(cause);
  }

  #check(node: Computer, symptom: string, causes: Explanation): void {
    if (causes === "clients" || causes.some((cause) => this.#injected.has(cause))) return;
    const missing = causes.map((cause) => CAUSES[cause]).join(", or ");
    const second = this.#injected.size === 0 ? "any fault" : missing;
    this.fail("symptom-caused", node, `${node.name} ${symptom}`, `the run has not had ${second}`);
  }
}
