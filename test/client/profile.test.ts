// Profiles as people save them.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { fromProfile, readProfile } from "../../src/client/profile.ts";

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

test("a profile, or an address in place of its file, describes nodes without TLS", () => {
  expect(read('addresses: { n1: "a:1" }\nplaintext: true')).toEqual({
    addresses: { n1: "a:1" },
    plaintext: true,
  });
  const file = "plaintext://a:1, [::1]:2";
  expect(fromProfile({ file })).toEqual({ addresses: ["a:1", "[::1]:2"] });
  expect(() => fromProfile({ file, as: "ann" })).toThrow(/no subject "ann" .* no TLS/);
  expect(() => fromProfile({ file: "plaintext://a" })).toThrow(/expected host:port/);
});

test.each([
  ['addresses: { n1: "a:1" }', /ca: expected a file name, or "plaintext: true"/],
  [`${PROFILE}plaintext: true`, /ca: does not go with "plaintext: true"/],
  [`${PROFILE}plaintext: no`, /plaintext: expected true or false/],
])("TLS is never off by mistake: %j", (content, message) => {
  expect(() => read(content)).toThrow(message);
});
