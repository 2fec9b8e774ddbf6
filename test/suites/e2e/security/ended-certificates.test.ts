// What the probes of a real agent say when its certificate ends.

import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import {
  createAuthority,
  createNodeCertificate,
} from "../../../../src/cli/security/certificate-authority.ts";
import { start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();

test("a node is not ready from the end of its certificate until the renewal", {
  timeout: 180_000,
}, async () => {
  const [rpc, metrics] = await findFreePorts(2);
  const certs = path.join(cwd, "certs");
  const authority = await createAuthority(certs, "a CA");
  const issue = (days: number) =>
    createNodeCertificate(authority, certs, "n1", ["127.0.0.1"], { days, renew: true });
  const probe = async (name: string) => (await fetch(`http://127.0.0.1:${metrics}/${name}`)).text();
  const says = (text: RegExp) =>
    expect.poll(() => probe("readyz"), { timeout: 60_000 }).toMatch(text);
  await issue(1);
  const ports = `--rpc-port ${rpc} --metrics-addr 127.0.0.1:${metrics} --metrics-local-only`;
  await start(
    `agent --bootstrap --node-name n1 --data-dir data --certs-dir certs ${ports}`.split(" "),
    { cwd },
  ).says(/became-leader/);
  await says(/^ready/);
  expect(await probe("metrics")).toContain("cairn_certificate_end_seconds");
  await issue(12 / 86_400);
  await says(/^not ready.*certificate-ends/s);
  expect(await probe("livez")).toMatch(/^alive/);
  await issue(1);
  await says(/^ready/);
});
