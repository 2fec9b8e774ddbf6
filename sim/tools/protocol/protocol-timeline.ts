// Makes the timeline that the simulator's page shows of a protocol's run.

import type { NodeId } from "../../../src/core/base/ids.ts";
import type { CrashKind, CrashLoss } from "../../world/disk-view.ts";
import type { RunTimeline, ShownAppend, Transmission } from "../page/timeline.ts";
import { TimelineRecorder } from "../page/timeline-recorder.ts";
import type { ProcessHost } from "./process-host.ts";
import type { ProcessEvent, ProcessOutput, ProtocolCall } from "./protocol.ts";
import type { ProtocolObserver, ProtocolReport, ProtocolRun } from "./protocol-run.ts";
import { describeEvent, textOf } from "./protocol-trace.ts";

export class ProtocolTimeline implements ProtocolObserver {
  readonly #recorder = new TimelineRecorder();
  readonly #requests: ShownAppend[] = [];
  /** Messages that have not arrived, by sender, receiver and text. */
  readonly #underWay = new Map<string, Transmission[]>();
  #run: ProtocolRun | null = null;

  attach(run: ProtocolRun): void {
    this.#run = run;
    const history = { calls: [] };
    this.#recorder.attach({
      nodes: run.hosts,
      history,
      get now() {
        return run.now;
      },
    });
  }

  started(host: ProcessHost): void {
    this.#recorder.nodeStarted(host);
  }

  crashed(host: ProcessHost, kind: CrashKind, loss: CrashLoss): void {
    this.#recorder.nodeCrashed(host, kind, loss);
  }

  paused(host: ProcessHost): void {
    this.#recorder.nodePaused(host);
  }

  resumed(host: ProcessHost): void {
    this.#recorder.nodeResumed(host);
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    this.#recorder.pathsCut(from, to, isBothWays);
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[]): void {
    this.#recorder.pathsMended(from, to);
  }

  healed(): void {
    this.#recorder.healed();
  }

  asked(id: number, { to, request }: ProtocolCall): void {
    const startedAt = this.#run?.now ?? 0;
    const from = `${textOf(request)} to ${to}`;
    this.#requests[id] = { from, startedAt, endedAt: null, outcome: "pending", offset: null };
  }

  stepped(
    host: ProcessHost,
    event: ProcessEvent<unknown, unknown>,
    outputs: readonly ProcessOutput<unknown, unknown>[],
  ): void {
    const now = this.#run?.now ?? 0;
    if (event.kind === "message") {
      const key = keyOf(event.from, host.name, event.message);
      const transmission = this.#underWay.get(key)?.shift();
      if (transmission !== undefined) transmission.arrivedAt = now;
    }
    for (const output of outputs) {
      if (output.kind === "send") this.#sent(host, output.to, output.message);
      const request = output.kind === "answer" ? this.#requests[output.id] : undefined;
      if (request !== undefined && request.endedAt === null) {
        request.endedAt = now;
        request.outcome = "ok";
      }
    }
    const label = this.#run?.describe(host) ?? "";
    const weight = event.kind === "message" || event.kind === "request" ? 1 : 0;
    const change = { condition: "up", label } as const;
    this.#recorder.stepped(host, change, weight, `${describeEvent(event)}.`);
  }

  #sent(host: ProcessHost, to: string, message: unknown): void {
    const transmission = this.#recorder.transmitted(host, to, "append", textOf(message));
    if (transmission === null) return;
    const key = keyOf(host.name, to, message);
    const others = this.#underWay.get(key);
    if (others === undefined) this.#underWay.set(key, [transmission]);
    else others.push(transmission);
  }

  /** The timeline of the run that has ended with this report. */
  timeline({ verdict, violation, digest, steps, calls }: ProtocolReport): RunTimeline {
    const answered = calls.filter(({ answeredAt }) => answeredAt !== null).length;
    const ending = {
      isGood: verdict === "pass",
      headline: violation?.what ?? `Nothing broke: ${answered} of ${calls.length} were answered.`,
      facts: [],
      note: `${steps} steps, digest ${digest}`,
    };
    return { ...this.#recorder.timeline(ending), requests: this.#requests };
  }
}

function keyOf(from: string, to: string, message: unknown): string {
  return `${from}>${to} ${JSON.stringify(message)}`;
}
