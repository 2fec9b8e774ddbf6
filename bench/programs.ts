// Finds programs of other systems, to measure them beside Cairn.

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { projectFile } from "../src/adapters/project-files.ts";

export type Tool =
  | { readonly kind: "tool"; readonly program: string; readonly version: string }
  | { readonly kind: "none"; readonly why: string };

/**
 * A program of Debian's `package`. scripts/ci-tools unpacks it if it is not there. `version` finds
 * its version in what `--version` prints.
 */
export function findProgram(packageName: string, program: string, version: RegExp): Tool {
  const run = (command: string, args: readonly string[]) =>
    spawnSync(command, args, { encoding: "utf8", timeout: 180_000 });
  const versionOf = (command: string) =>
    version.exec(run(command, ["--version"]).stdout ?? "")?.[1] ?? null;
  const installed = versionOf(program);
  if (installed !== null) return { kind: "tool", program, version: installed };
  const fetched = run("scripts/ci-tools", ["path", packageName, program]);
  const unpacked = (fetched.stdout ?? "").trim();
  const found = fetched.status === 0 && unpacked !== "" ? versionOf(unpacked) : null;
  if (found !== null) return { kind: "tool", program: unpacked, version: found };
  const install = `to install it: apt-get install ${packageName}`;
  return { kind: "none", why: `there is no program ${program}; ${install}` };
}

/** Builds the Go program of a folder in bench/peers. Its version is that of `module` in the folder's go.mod. */
export function buildPeer(name: string, module: string, target = "tool"): Tool {
  const cwd = fileURLToPath(projectFile(`bench/peers/${name}`));
  const program = fileURLToPath(projectFile(`dist/bench/peers/${name}`));
  const built = spawnSync("go", ["build", "-o", program, target], { cwd, stdio: "inherit" });
  if (built.status !== 0) return { kind: "none", why: `\`go build\` has failed in ${cwd}` };
  const required = readFileSync(path.join(cwd, "go.mod"), "utf8");
  const version = new RegExp(`${RegExp.escape(module)} v(\\S+)`).exec(required)?.[1] ?? "";
  return { kind: "tool", program, version };
}
