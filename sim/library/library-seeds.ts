// The simulations of the libraries by name, with the verdicts that tests and canaries need.

import type { Instant } from "../../src/core/base/ids.ts";
import type { Violation } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import { AppFailure } from "../tools/app/story/app-failure.ts";
import { drawProtocolPlan } from "../tools/protocol/protocol-plan.ts";
import { type AnyProtocol, runProtocol } from "../tools/protocol/protocol-run.ts";
import { runRejectingHandlers } from "./gossip-run.ts";
import {
  BrokenGuarantee,
  LIBRARY_PROPERTIES,
  LibraryChecks,
  type LibrarySituation,
} from "./library-checks.ts";
import { runCommands, runJoining } from "./library-run.ts";
import { drawRestarts, RAFT_CORE } from "./raft-core-run.ts";

export type LibraryRun = (seed: string, checks: LibraryChecks) => Promise<void>;

export const LIBRARY_RUNS: Readonly<Record<string, LibraryRun>> = {
  library: runCommands,
  "library-join": runJoining,
  "library-gossip": runRejectingHandlers,
  "library-raft": (seed) => runRaftHost(RAFT_CORE, seed),
  "library-restarts": (seed) => runRaftHost(RAFT_CORE, seed, drawRestarts(seed)),
};

export interface LibraryReport {
  readonly verdict: "pass" | "safety";
  readonly violation: Violation | null;
  readonly reached: ReadonlySet<LibrarySituation>;
}

export async function runLibrarySeed(run: LibraryRun, seed: string): Promise<LibraryReport> {
  const checks = new LibraryChecks();
  const { reached } = checks;
  try {
    await run(seed, checks);
    return { verdict: "pass", violation: null, reached };
  } catch (error) {
    if (!(error instanceof AppFailure || error instanceof BrokenGuarantee)) throw error;
    const cause = error.cause instanceof BrokenGuarantee ? error.cause : error;
    const property = cause instanceof BrokenGuarantee ? cause.property : cause.code;
    const violation = { property, facts: [error.message], at: 0 as Instant, node: null };
    return { verdict: "safety", violation, reached };
  }
}

/** Runs a host of `cairnlog/raft` whose `model` and `atEnd` judge the run. */
export async function runRaftHost(
  host: AnyProtocol,
  seed: string,
  plan: Plan = drawProtocolPlan(seed, host.processes),
): Promise<void> {
  const { verdict, violation } = runProtocol(host, plan);
  if (violation === null) return;
  // A protocol's report has only the text of what was thrown.
  const named = LIBRARY_PROPERTIES.find((name) => violation.what.includes(`${name}: `));
  const property = named ?? (verdict === "safety" ? "raft-linearizable" : "raft-goes-on");
  throw new BrokenGuarantee(property, violation.what);
}
