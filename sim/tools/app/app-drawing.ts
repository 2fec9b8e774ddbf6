// Draws the cluster in a run with a user's program, as `npm run sim -- --draw` does for a plan.

import { mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import type { RequestId } from "../../../src/base/ids.ts";
import type { Answer, ClientRequest } from "../../cluster/requests.ts";
import { drawingOf } from "../../observe/drawing.ts";
import { DrawingRecorder } from "../../observe/drawing-recorder.ts";
import type { Computer } from "../../observe/observer.ts";
import { START_MS } from "./app-plan.ts";
import type { Outcome } from "./app-run.ts";

/** The calls of a program are not in the run's history, so appends are counted at the nodes. */
export class AppDrawing extends DrawingRecorder {
  readonly #appends = new Set<RequestId>();

  offered(_: Computer, request: ClientRequest): void {
    if (request.kind === "append") this.#appends.add(request.requestId);
  }

  answered(_: Computer, answer: Answer): void {
    if (!this.#appends.delete(answer.requestId)) return;
    if (answer.kind !== "fault") this.appendEnded("ok");
    else this.appendEnded(answer.fault.code === "outcome-unknown" ? "unknown" : "fail");
  }

  write(file: string, { plan, failure, report }: Outcome): void {
    const name = `seed ${plan.seed}`;
    const verdict = failure === null ? `PASS ${name}` : `FAIL ${name}: ${failure.code}`;
    const title = `${verdict} (the story begins at ${START_MS / 1000} s)`;
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, drawingOf(this, report, name, title));
  }
}
