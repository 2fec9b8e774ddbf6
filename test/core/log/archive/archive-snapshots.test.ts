// What the summary of a received snapshot says about the entries that have removed records.

import { expect, test } from "vitest";
import { Copy } from "../../../../sim/fuzzers/archive/copy.ts";
import { ArchiveHistory } from "../../../../sim/fuzzers/archive/history.ts";
import { pointAt } from "../../../../sim/fuzzers/log/log-model.ts";
import { type LogIndex, NO_INDEX } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { decodeCopy } from "../../../../src/core/log/archive/manifest.ts";
import { EMPTY_SUMMARY } from "../../../../src/core/log/archive/summary.ts";
import { ARCHIVE_MANIFESTS } from "../../../../src/core/log/format/file-names.ts";

const AT = 10 as LogIndex;

/** Offers the snapshot at AT. Returns the `asOf` that is staged, or null if the log refuses. */
function stagedAsOf(offered: number, cluster?: string): number | null {
  const [history, prng] = [new ArchiveHistory(), new Prng("1")];
  while (history.entries.length < AT) history.extend(prng);
  const copy = new Copy(history, prng);
  copy.open();
  const answer = copy.ask({
    kind: "begin-frames",
    target: { kind: "snapshot", at: pointAt(history.entries, AT), ...(cluster && { cluster }) },
    summary: { ...EMPTY_SUMMARY, asOf: offered as LogIndex },
  });
  if (answer.kind === "failed") return null;
  expect(answer).toMatchObject({ wanted: { after: NO_INDEX, last: AT } });
  const manifest = decodeCopy(copy.host.disk.contentOf(ARCHIVE_MANIFESTS[0]).read);
  return manifest?.staged?.summary.asOf ?? Number.NaN;
}

test("a member counts the trims up to the snapshot, which the sender applies as it reads", () => {
  expect(stagedAsOf(4, "cluster")).toBe(AT);
});

test("a member refuses frames that entries after the snapshot have thinned", () => {
  expect(stagedAsOf(AT, "cluster")).toBe(AT);
  expect(stagedAsOf(AT + 1, "cluster")).toBeNull();
});

test("a restore takes such frames, because it has those entries", () => {
  expect(stagedAsOf(AT + 1)).toBe(AT + 1);
});
