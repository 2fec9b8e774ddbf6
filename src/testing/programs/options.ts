// What `cairn test` is asked to do, and the error for a test that cannot give a verdict.

import { Failure } from "../../core/base/failure.ts";
import type { Backend } from "../proxy/backend-proxy.ts";
import type { ProgramFaultKind, ProgramFaultPlan } from "./faults.ts";

export interface TestOptions {
  /** These three are shell commands. */
  readonly setup: string | null;
  readonly service: string;
  readonly check: string;
  readonly topics: Readonly<Record<string, number>>;
  /** Traffic on these topics is neither a point nor a sign of work. */
  readonly ignoredTopics: readonly string[];
  /** The program reaches these through a proxy, so that its calls are points. */
  readonly backends: readonly Backend[];
  readonly nodes: number;
  readonly outageMs: number;
  /** The longest silence of a program that still has work. */
  readonly patienceMs: number;
  /** The check must pass throughout a silence of at least this length. */
  readonly quietMs: number;
  /** This plan is tried up to `tries` times, instead of a sweep. */
  readonly plan: ProgramFaultPlan | null;
  readonly tries: number;
  readonly kinds: readonly ProgramFaultKind[];
  readonly jobs: number;
  readonly keepsGoing: boolean;
  /** No further plan is begun after this time. */
  readonly timeLimitMs: number;
}

/** The time that the setup, the check or a run without faults may take. */
export function limitMsOf({ patienceMs }: TestOptions): number {
  return 6 * patienceMs;
}

export type InvalidCode =
  | "setup-failed"
  | "check-broken"
  | "not-connected"
  | "proves-nothing"
  | "state-left"
  | "never-rests"
  | "bad-mark"
  | "bad-backend"
  | "not-served"
  | "single-instance"
  | "escaped";

/** A mistake in the test, as opposed to a bug in the program. */
export class InvalidTest extends Failure {
  override readonly name = "InvalidTest";
  readonly code: InvalidCode;

  constructor(code: InvalidCode, lines: readonly string[], output: readonly string[] = []) {
    super([...lines, ...output.map((line) => `  | ${line}`)], "bad-input");
    this.code = code;
  }
}
