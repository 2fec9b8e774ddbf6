// The programs that the tests of deploy/ need, from scripts/ci-tools or the system.

import { spawnSync } from "node:child_process";
import { accessSync, constants, cpSync } from "node:fs";
import path from "node:path";

import { repository } from "../e2e/program.ts";

export const deployFolder = path.join(repository, "deploy");

/** A program of the system. Null if there is none, unless CI requires all tests to run. */
export function systemProgram(name: string): string | null {
  for (const folder of (process.env["PATH"] ?? "").split(path.delimiter)) {
    const file = path.join(folder, name);
    try {
      accessSync(file, constants.X_OK);
      return file;
    } catch {
      // The next folder may have it.
    }
  }
  return excuse(name, "it is not installed");
}

/** What `scripts/ci-tools` prints. Null if it fails, unless CI requires all tests to run. */
export function fetchTool(...words: string[]): string | null {
  const fetched = spawnSync(`${repository}scripts/ci-tools`, words, { encoding: "utf8" });
  if (fetched.status === 0) return fetched.stdout.trim();
  return excuse(words.join(" "), fetched.stderr.trim());
}

export function excuse(what: string, why: string): null {
  if (process.env["CAIRN_REQUIRE_ALL"] === "1") throw new Error(`${what}: ${why}`);
  process.stderr.write(`tests that need ${what} are not run: ${why}\n`);
  return null;
}

/** Runs a program to its end and returns its output. Throws with its output if it fails. */
export function run(file: string, args: readonly string[], options: RunOptions = {}): string {
  const { status, stdout, stderr, error } = spawnSync(file, args, { encoding: "utf8", ...options });
  if (status === 0) return stdout;
  const why = error?.message ?? `exit code ${status}`;
  throw new Error(`${path.basename(file)} ${args.join(" ")}: ${why}\n${stdout}${stderr}`);
}

export interface RunOptions {
  readonly cwd?: string;
  readonly input?: string;
  readonly env?: NodeJS.ProcessEnv;
}

/** The programs of Helm 3 and 4 that are at hand, by version. */
export function helmVersions(): [version: number, program: string][] {
  return [3, 4].flatMap((version) => {
    const program = fetchTool("apart", `kubernetes-helm=${version}`, "helm");
    return program === null ? [] : [[version, program]];
  });
}

/** Copies the chart into `folder`, without the check that refuses to generate secrets under `helm template`. */
export function offlineChart(folder: string): string {
  const copy = path.join(folder, "offline-chart");
  const filter = (file: string) => path.basename(file) !== "checks-lookup.yaml";
  cpSync(path.join(deployFolder, "helm"), copy, { recursive: true, filter });
  return copy;
}

/** Unpacks a released chart into `folder`. Null in a clone without history, unless CI requires it. */
export function releasedChart(folder: string, commit = "e11d9379"): string | null {
  const trust = ["-c", `safe.directory=${path.resolve(repository)}`];
  const packed = spawnSync("git", [...trust, "archive", commit, "deploy/helm"], {
    cwd: repository,
  });
  if (packed.status !== 0) return excuse(`the chart of ${commit}`, String(packed.stderr));
  spawnSync("tar", ["-x", "-C", folder], { input: packed.stdout });
  return path.join(folder, "deploy/helm");
}
