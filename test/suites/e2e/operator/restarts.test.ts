// The checks around a restart, on three real agents.

import { expect, test } from "vitest";
import { cairn, start } from "../program.ts";
import { useThreeAgents } from "../three-agents.ts";

const { cluster, certs, addresses, withClient } = await useThreeAgents();
const wordsOf = (line: string) => [
  "admin",
  ...line.split(" "),
  "--certs-dir",
  certs,
  "--addr",
  addresses().join(),
];
const admin = (line: string) => cairn(wordsOf(line));

test("no second member may stop until the first is back with all that it missed", async () => {
  expect(await admin("wait")).toMatchObject({ code: 0, stdout: "all members have caught up\n" });
  expect((await admin("can-stop n1")).code).toBe(0);
  await cluster.end("n1", "SIGKILL");
  await withClient((client) =>
    client.append(Array.from({ length: 500 }, () => ({ value: "missed" }))),
  );
  const [second, stranger, late] = await Promise.all(
    ["can-stop n2", "wait n9", "wait n1 --timeout 1s"].map(admin),
  );
  expect(second).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/not be a majority.*n1 does not answer/s),
  });
  expect(stranger).toMatchObject({
    code: 64,
    stderr: expect.stringContaining("the members are n1, n2, n3"),
  });
  expect(late).toMatchObject({ code: 1, stderr: expect.stringContaining("n1 does not answer") });

  const waiting = start(wordsOf("wait n1"));
  await cluster.start("n1");
  expect((await waiting.ended).code).toBe(0);
  expect(await withClient((client) => client.status(), ["n1"])).toMatchObject({
    name: "n1",
    endOffset: 500,
  });
  expect((await admin("can-stop n2")).code).toBe(0);
}, 120_000);
