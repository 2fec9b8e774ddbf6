// What an agent reports about its files, and when it logs a fault.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { deriveCredential } from "../../src/adapters/kafka/users.ts";
import { Checkup } from "../../src/agent/checkup/checkup.ts";
import { digestsOf, readOwnFiles } from "../../src/agent/checkup/own-files.ts";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import { AgentSecurity } from "../../src/agent/security/agent-security.ts";
import { useFolder } from "../suites/e2e/program.ts";

const file = path.join(useFolder(), "keys");
const configOf = (flags = {}) =>
  loadAgentConfig({ "node-name": "n1", ...flags }, {}, { originOf: String, securesLinks: true });
const security = await AgentSecurity.open(configOf());

test("no digest depends on a password", async () => {
  const digests = async (password: string, salt: string) => {
    const credential = await deriveCredential("SCRAM-SHA-256", password, Buffer.from(salt), 1);
    return digestsOf(configOf(), { users: new Map([["ann", { "SCRAM-SHA-256": credential }]]) });
  };
  expect(await digests("one", "salt")).toEqual(await digests("two", "salt"));
  expect(await digests("one", "salt")).not.toEqual(await digests("one", "pepper"));
});

test("declared topics count with their partitions, in any order", () => {
  const digest = (topics: string) => digestsOf(configOf({ topics }), {})["topics-differ"];
  expect(digest("orders:3,audit")).toBe(digest("audit,orders:3"));
  expect(digest("orders:3")).not.toBe(digest("orders:5"));
});

test.each([
  [
    "backup-key-file",
    { "backup-to": "s3://vault", "s3-endpoint": "http://127.0.0.1:1" },
    (keys: string[]) => keys.join("\n"),
  ],
  [
    "gossip-keyring-file",
    { "bind-addr": "127.0.0.1:7946" },
    (keys: string[]) => JSON.stringify(keys),
  ],
])("the keys of %s count in any order", async (setting, flags, format) => {
  const config = configOf({ ...flags, [setting]: file });
  const digests = async (...keys: number[]) => {
    writeFileSync(file, format(keys.map((byte) => Buffer.alloc(32, byte).toString("base64"))));
    return digestsOf(config, (await readOwnFiles(config)).files);
  };
  expect(await digests(1, 2)).toEqual(await digests(2, 1));
  expect(await digests(1, 2)).not.toEqual(await digests(1));
  writeFileSync(file, "wrong");
  expect([...(await readOwnFiles(config)).faults.values()]).toEqual([
    [expect.stringContaining(setting)],
  ]);
});

test("a lasting fault is logged once, and a passing one is not", () => {
  const config = configOf({ "backup-to": "s3://vault", "s3-endpoint": "http://127.0.0.1:1" });
  const host = {
    status: () => ({ name: "n1", state: "serving", members: [{ id: "n1" }] }),
    limits: () => [],
    survey: () => ({
      setups: [],
      settings: {},
      unlimitedTopics: [],
      heldRetention: { topics: [], leftMs: 0 },
      messageBytesMax: 0,
      missingTopics: [],
      declaredTopics: [],
      heldSettings: [],
      unfinishedTopics: [],
      strays: [],
      outsiders: [],
    }),
    discovered: () => undefined,
    offload: () => null,
  };
  const logged: unknown[] = [];
  let beat = 0;
  const checkup = new Checkup({
    config,
    security,
    version: "1",
    host: host as never,
    nextConfig: () => config,
    users: {
      ofFile: new Map(),
      survey: () => ({
        isSuspended: false,
        doubled: [],
        separate: [],
        passwordless: [],
        certified: [],
      }),
    },
    backups: {
      newestMs: () => (beat === 10 ? Date.now() : 0),
      openForChecks: () => Promise.reject(),
    },
    telemetry: { notice: ({ what, facts }) => logged.push([beat, what, facts["finding"]]) },
  });
  checkup.noticed({ level: "error", what: "backup-failed", facts: {} });
  for (; beat < 50; beat++) checkup.beat();
  expect(logged).toEqual([[23, "fault-found", "backup-overdue"]]);
});
