// The previous release, whose agents and clients must work beside today's. The data of all releases is
// in test/suites/old-data.

import { spawnSync } from "node:child_process";
import { repository } from "../e2e/program.ts";

/** 0.8 */
const PREVIOUS_RELEASE = "f8b141d1";
const LACKS_COMMIT = 2;

/** Its command, which is built if necessary. Null in a clone without its history. */
export function releasedMain(): string | null {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [`${repository}scripts/released.mjs`, PREVIOUS_RELEASE],
    { encoding: "utf8" },
  );
  if (status === 0) return stdout.trim();
  if (status !== LACKS_COMMIT || process.env["CAIRN_REQUIRE_ALL"] === "1") throw new Error(stderr);
  console.warn(`upgrades are not tested: ${stderr}`);
  return null;
}
