// Runs `cairn test` on the programs in test/suites/interop/kafka/drivers/shop-*.

import path from "node:path";
import { type TestContext, vi } from "vitest";
import type { ProgramReport } from "../../../../src/testing/programs/report.ts";
import { cairn, useFolder, useProgram } from "../../e2e/program.ts";
import { requireDriver } from "../kafka/cluster.ts";

export interface Result extends ProgramReport {
  readonly verdict: string;
  readonly error: { readonly code: string; readonly message: string } | null;
}

/** The commands run in the folder of the Python programs, where `./run` is the interpreter. */
export interface Commands {
  readonly setup?: string;
  readonly service: string;
  readonly check: string;
}

export function useShop() {
  vi.setConfig({ testTimeout: 1_200_000 });
  useProgram();
  const env = { TMPDIR: useFolder() };
  return async ({ skip }: TestContext, commands: Commands, ...flags: string[]): Promise<Result> => {
    const { setup = "./run seed.py", service, check } = commands;
    const cwd = path.dirname(requireDriver("shop-python", skip));
    const words = [
      "--topic",
      "orders:2",
      "events",
      "status",
      "--setup",
      setup,
      "--service",
      service,
      "--check",
      check,
    ];
    // A JVM's start takes several times as much CPU as a whole run of the others.
    const count = service.includes("shop-java") ? "3" : "7";
    const jobs = flags.includes("--jobs") ? [] : ["--jobs", count];
    const { stdout } = await cairn(["test", "--json", ...words, ...jobs, ...flags], { cwd, env });
    return JSON.parse(stdout);
  };
}

export const PASSED = { verdict: "passed", error: null, failures: [] };
