// The commands of docs/operate/deploy.md and docs/operate/members.md on three machines: one node serves, and grows
// to three. Its first node restarts meanwhile, and no record is lost.

import { beforeAll, describe, expect, test } from "vitest";

import { type Running, useProgram } from "../e2e/program.ts";
import { hasMachines, type Machine, NODE_PROCESS, useNetwork } from "./machines.ts";
import { blocksOf } from "./page.ts";

useProgram();

describe.skipIf(!hasMachines)("one node", () => {
  const network = useNetwork();
  const machines = new Map<string, Machine>();
  const records = Array.from({ length: 1000 }, (_, at) => `line ${at}`).join("\n");
  let agent: Running;

  const on = (name: string) => machines.get(name) as Machine;
  const isAgent = (line: string) => line.startsWith("cairn agent ");
  const split = (block = "") => {
    const lines = block.trim().split("\n");
    return { agents: lines.filter(isAgent), others: lines.filter((line) => !isAgent(line)) };
  };
  const read = (address: string) => {
    const flags = `--addr ${address}:8400 --certs-dir certs --from 0 --count 1000`;
    return on("n1").run(`cairn consume ${flags}`).trim();
  };

  beforeAll(async () => {
    for (const number of [1, 2, 3]) {
      machines.set(`n${number}`, await network.add(`n${number}`, `10.0.0.${number}`));
    }
  });

  test("starts and takes records", async () => {
    const [begin, use = ""] = blocksOf("Run one node");
    const { agents, others } = split(begin);
    on("n1").run(others.join("\n"));
    agent = on("n1").start(agents[0] ?? "");
    await agent.says(/"msg":"became-leader"/);
    const produce = "cairn produce --addr 10.0.0.1:8400 --certs-dir certs";
    on("n1").run(`${produce} <<'END'\n${records}\nEND\n${use}`);
    expect(read("10.0.0.1")).toBe(records);
  });

  test("grows to three, though it restarts in between", async () => {
    const [certificates = "", start, add = ""] = blocksOf(
      "Grow to three",
      "docs/operate/members.md",
    );
    on("n1").run(certificates);
    for (const line of split(start).agents) {
      const name = /--node-name (\S+)/.exec(line)?.[1] ?? "";
      for (const file of ["ca.pem", `${name}.pem`, `${name}-key.pem`]) {
        const text = on("n1").run(`cat certs/${file}`);
        on(name).run(`mkdir -p certs; cat > certs/${file} <<'END'\n${text}END`);
      }
      await on(name)
        .start(line)
        .says(/"msg":"serving"/);
    }
    const [second = "", third = "", transfer = ""] = add.trim().split("\n");
    on("n1").run(second);
    on("n1").run(`pkill -TERM -x '${NODE_PROCESS}'`);
    await agent.ended;
    agent = on("n1").start(split(blocksOf("Run one node")[0]).agents[0] ?? "");
    await agent.says(/"msg":"serving"/);
    on("n1").run(third);
    expect(on("n1").run(transfer)).toContain("n2");
    for (const address of ["10.0.0.1", "10.0.0.2", "10.0.0.3"]) expect(read(address)).toBe(records);
  });
});
