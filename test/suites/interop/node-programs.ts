// Other versions of Node.js, which scripts/ci-tools installs.

import { spawnSync } from "node:child_process";
import { repository } from "../e2e/program.ts";

/** The versions that README.md names. */
export const NODE_MAJORS = ["26"];

/** The program of a major version, or null if it cannot be installed and need not be. */
export function nodeProgramOf(major: string): string | null {
  if (process.versions.node.startsWith(`${major}.`)) return process.execPath;
  const words = ["apart", `nodejs=${major}`, "node"];
  const found = spawnSync(`${repository}scripts/ci-tools`, words, { encoding: "utf8" });
  if (found.status === 0) return found.stdout.trim();
  if (process.env["CAIRN_REQUIRE_ALL"] === "1") throw new Error(found.stderr);
  process.stderr.write(`Node.js ${major} is not tried: ${found.stderr}\n`);
  return null;
}
