// Profiles as people save them.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readProfile } from "../../src/client/profile.ts";

const PROFILE = `# Zoë's cluster
addresses: { n1: "127.0.0.1:8400" }
ca: ca.pem
subjects: { root: { cert: root.pem, key: root-key.pem } }
`;

function read(content: string | Buffer) {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-profile-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(path.join(folder, "profile.yaml"), content);
  return readProfile(path.join(folder, "profile.yaml"));
}

test("a profile may be saved by Windows", () => {
  const profile = read(`\ufeff${PROFILE.replaceAll("\n", "\r\n")}`);
  expect(profile).toMatchObject({ addresses: { n1: "127.0.0.1:8400" }, as: "root" });
});

test.each(["utf16le", "latin1"] as const)("a profile in %s is refused with the cause", (name) => {
  expect(() => read(Buffer.from(PROFILE, name))).toThrow(/profile\.yaml: it is not text in UTF-8/);
});
