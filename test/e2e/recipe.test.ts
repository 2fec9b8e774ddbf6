// The three machines of docs/operate/deploy.md, run as written, but with loopback addresses.

import { writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";

import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { blocksOf } from "../deploy/page.ts";
import { mainFile, Running, shell, useFolder, useProgram } from "./program.ts";

useProgram();
const folder = useFolder();

test("the recipe for three machines works as written", async () => {
  const text = "one\n\nthree, without a newline";
  writeFileSync(path.join(folder, "FILE"), text);
  const [port = 0] = await findFreePorts(1, "127.0.0.2");
  const local = (line: string) =>
    line
      .replaceAll("10.0.0.", "127.0.0.")
      .replaceAll(":8400", `:${port}`)
      // Without a shell in between, signals reach the agent.
      .replace(/^cairn (agent )?/, (_all, agent = "") => {
        return `${agent === "" ? "" : "exec "}${process.execPath} ${mainFile} ${agent}`;
      });
  const lines = blocksOf("Three machines").join("").trim().split("\n");
  const isAgent = (line: string) => line.startsWith("cairn agent ");
  expect(lines.filter(isAgent)).toHaveLength(3);
  const certificates = lines.filter((line) => line.startsWith("cairn certs "));
  for (const line of certificates) {
    expect(await shell(local(line), { cwd: folder }), line).toMatchObject({ code: 0 });
  }
  const agents = lines.filter(isAgent).map((line) => {
    return new Running("sh", ["-c", local(line)], { cwd: folder });
  });
  await Promise.all(agents.map((agent) => agent.says(/"msg":"serving"/)));
  const rest = lines.filter((line) => !isAgent(line) && !certificates.includes(line));
  expect(rest.map((line) => line.split(" ")[1])).toEqual([
    "members",
    "topics",
    "produce",
    "consume",
  ]);
  for (const line of rest) {
    const { code, stdout, stderr } = await shell(local(line), { cwd: folder });
    expect(code, `${line}: ${stderr}`).toBe(0);
    if (line.includes("diff")) expect(stdout).toBe("");
    if (line.includes("members")) expect(stdout.match(/127\.0\.0\.[123]:/g)).toHaveLength(3);
  }
  for (const agent of agents) agent.child.kill("SIGTERM");
  for (const agent of agents) expect(await agent.ended).toMatchObject({ code: 0 });
});
