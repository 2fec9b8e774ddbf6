// Draws a run with a user's program: a lane for each process, and below them the cluster. Its clock
// is that of the story, which begins with the program.

import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { Instant, RequestId } from "../../../../src/core/base/ids.ts";
import type { ShortAnswer, ShortRequest } from "../../../cluster/requests.ts";
import { drawingOf } from "../../../observe/drawing.ts";
import { DrawingRecorder } from "../../../observe/drawing-recorder.ts";
import type { Computer, Stage } from "../../../observe/observer.ts";
import { START_MS } from "../app-plan.ts";
import type { AppOutcome } from "../app-run.ts";
import type { ProcessPhase } from "../process.ts";
import { laneOf } from "./process-lane.ts";

const shifted = (at: Instant): Instant => Math.max(0, at - START_MS * 1000) as Instant;

/** The calls that contradict each other take milliseconds, so they get a picture of their own. */
export function historyPictureFile(file: string): string {
  return `${file.replace(/\.svg$/, "")}.history.svg`;
}

/** The calls of a program are not in the run's history, so appends are counted at the nodes. */
export class AppDrawing extends DrawingRecorder {
  readonly #appends = new Set<RequestId>();

  override attach(stage: Stage): void {
    super.attach(
      new Proxy(stage, {
        get: (_, name) => (name === "now" ? shifted(stage.now) : Reflect.get(stage, name)),
      }),
    );
  }

  offered(_: Computer, request: ShortRequest): void {
    if (request.kind === "append") this.#appends.add(request.requestId);
  }

  answered(_: Computer, answer: ShortAnswer): void {
    if (!this.#appends.delete(answer.requestId)) return;
    if (answer.kind !== "fault") this.appendEnded("ok");
    else this.appendEnded(answer.fault.code === "outcome-unknown" ? "unknown" : "fail");
  }

  write(file: string, { plan, failure, report, phases, visits, endMs }: AppOutcome): void {
    const name = `seed ${plan.seed}`;
    const title = failure === null ? `PASS ${name}` : `FAIL ${name}: ${failure.code}`;
    for (const [process, own] of phases) for (const phase of own) this.#markFault(process, phase);
    const violation = report.violation && { ...report.violation, at: shifted(report.violation.at) };
    const shown = { ...report, violation, simulatedMs: endMs };
    const lanes = [...phases].map(([process, own]) =>
      laneOf(
        process,
        own,
        visits.filter((visit) => visit.process === process && visit.point !== "timer"),
      ),
    );
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, drawingOf(this, shown, name, title, lanes));
    if (failure?.code === "not-linearizable" && failure.svg !== null)
      writeFileSync(historyPictureFile(file), failure.svg);
  }

  /** Adds a phase to the row of faults, if a fault has begun or ended it. */
  #markFault(process: string, { kind, what, fromMs, toMs = 0, crash }: ProcessPhase): void {
    const mark = (ms: number, text: string): void =>
      void this.mishaps.push({ at: (ms * 1000) as Instant, fault: `${process} ${text}` });
    if (crash !== undefined) mark(toMs, crash);
    if (kind === "frozen" || kind === "cut") mark(fromMs, what);
  }
}
