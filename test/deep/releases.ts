// The released commits, whose data, peers and clients every later one must accept.

import { spawnSync } from "node:child_process";
import { repository } from "../e2e/program.ts";

/** Oldest first. */
export const RELEASES = [
  { commit: "577f1d9", featureLevel: 0, hasTopics: false, hasTransactions: false },
  { commit: "e11d9379", featureLevel: 0, hasTopics: true, hasTransactions: false },
  { commit: "06bf934c", featureLevel: 2, hasTopics: true, hasTransactions: true },
  { commit: "dcc0bcb8", featureLevel: 3, hasTopics: true, hasTransactions: true },
  { commit: "35002eb1", featureLevel: 4, hasTopics: true, hasTransactions: true },
  { commit: "1cfd309e", featureLevel: 4, hasTopics: true, hasTransactions: true },
  { commit: "7cf93b03", featureLevel: 4, hasTopics: true, hasTransactions: true },
  { commit: "653f20d8", featureLevel: 5, hasTopics: true, hasTransactions: true },
  { commit: "374866eb", featureLevel: 5, hasTopics: true, hasTransactions: true },
] as const;

const LACKS_COMMIT = 2;

/** The command of a release, which is built if necessary. Null in a clone without its history. */
export function releasedMain(commit: (typeof RELEASES)[number]["commit"]): string | null {
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [`${repository}scripts/released.mjs`, commit],
    { encoding: "utf8" },
  );
  if (status === 0) return stdout.trim();
  if (status !== LACKS_COMMIT || process.env["CAIRN_REQUIRE_ALL"] === "1") throw new Error(stderr);
  console.warn(`upgrades are not tested: ${stderr}`);
  return null;
}
