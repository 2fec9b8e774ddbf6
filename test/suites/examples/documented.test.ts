// The TypeScript of the documentation: it is compiled with strict options and run block by block
// against `cairn dev`, in the order of the pages.

import { spawnSync } from "node:child_process";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { connect, fromProfile } from "../../../src/exports/client.ts";
import { cases, withSeed } from "../../effort.ts";
import { blocksOf } from "../deploy/page.ts";
import { mainFile, Running, repository, start, useFolder } from "../e2e/program.ts";

const pages = [
  "README.md",
  "docs/build/client.md",
  "docs/reference/client-api.md",
  "docs/build/workers.md",
  "docs/build/retries.md",
  "docs/interfaces/embedding.md",
  "docs/interfaces/raft.md",
  "docs/build/transactions.md",
  "docs/test/simulate-your-own.md",
];
// Inside the repository, where "cairnlog/client" is this very package.
const folder = useFolder(true);
let dev: Running;
let address: string;
/** Of the member that a page makes itself. */
let ownAddress: string;

/** A block without imports goes on with the `client` of the page. */
const CLIENT = `import { connect, fromProfile } from "cairnlog/client";
const client = connect(fromProfile());
`;

function programsOf(page: string): string[] {
  const text = readFileSync(path.join(repository, page), "utf8");
  const blocks = [...text.matchAll(/```ts\n([\s\S]*?)```/g)].map((match) => match[1] ?? "");
  return blocks.map((block) => {
    const local = block
      // These workers would run until Ctrl-C.
      .replace("stopOn:", "signal: AbortSignal.timeout(3000), stopOn:")
      .replaceAll(/10\.0\.0\.\d:8400/g, address)
      .replaceAll("127.0.0.1:8401", ownAddress);
    if (/from "cairnlog\/(node|raft)"/.test(block)) return local;
    const whole = block.includes('from "cairnlog/client"') ? local : `${CLIENT}${local}`;
    const staysOpen = whole.includes("connect(") && !block.includes("client.close()");
    return staysOpen ? `${whole}client.close();\n` : whole;
  });
}

beforeAll(async () => {
  ownAddress = `127.0.0.1:${(await findFreePorts(1))[0]}`;
  dev = start(["dev"], { cwd: folder });
  [, address = ""] = await dev.says(/n1 (127\.0\.0\.1:\d+) /);
  symlinkSync(".cairn/certs", path.join(folder, "certs"));
});

afterAll(async () => {
  dev.child.kill("SIGTERM");
  await dev.ended;
});

test("the examples of the pages compile and run", { timeout: 300_000 }, async () => {
  const names: string[] = [];
  for (const page of pages) {
    for (const [at, program] of programsOf(page).entries()) {
      const name = `${path.basename(page, ".md")}-${at + 1}`;
      writeFileSync(path.join(folder, `${name}.ts`), program);
      names.push(name);
    }
  }
  expect(names.length).toBeGreaterThan(8);
  // Without `paths`, the examples get the declarations that the package has.
  const places = { rootDir: ".", outDir: "out", paths: {} };
  const compilerOptions = { noUnusedLocals: false, types: ["node"], ...places };
  const tsconfig = { extends: "../../tsconfig.base.json", compilerOptions, include: ["*.ts"] };
  writeFileSync(path.join(folder, "tsconfig.json"), JSON.stringify(tsconfig));
  const tsc = path.join(repository, "node_modules", ".bin", "tsc");
  const compiled = spawnSync(tsc, ["-p", folder], { encoding: "utf8" });
  expect(compiled.stdout).toBe("");

  const run = names.map(
    (name) => `console.log("--", "${name}"); await import("./out/${name}.js");`,
  );
  writeFileSync(path.join(folder, "all.mjs"), run.join("\n"));
  const { code, stdout, stderr } = await new Running(process.execPath, ["all.mjs"], {
    cwd: folder,
  }).ended;
  expect(stderr).toBe("");
  expect(code).toBe(0);
  expect(stdout).toContain("-- README-2\n0 2 apples\n");
  // Both examples of groups commit their work.
  writeFileSync(path.join(folder, "try.mjs"), programsOf("README.md")[1] ?? "");
  const again = await new Running(process.execPath, ["try.mjs"], { cwd: folder }).ended;
  expect(again).toMatchObject({ code: 0, stdout: "1 2 apples\n" });
  await using client = connect(fromProfile({ file: path.join(folder, ".cairn", "profile.yaml") }));
  const committed = await client.group("audit").committed("events");
  expect(committed).toEqual([100]);
  expect(stdout).toContain("-- transactions-2\nreceived 5\n");
  expect(stdout).toContain("-- README-1\n5\n5\n");
  expect(stdout).toContain("-- embedding-1\n1 ann\n-- embedding-2\n{ apple: 2, pear: 1 }\n");
  expect(stdout).toContain("-- raft-1\nhello from ann is committed\n");
});

test("the property test of the README passes", { timeout: 300_000 }, async () => {
  const text = readFileSync(path.join(repository, "README.md"), "utf8");
  const blocks = [...text.matchAll(/```js\n(.*?)```/gs)];
  expect(blocks).toHaveLength(1);
  writeFileSync(path.join(folder, "property.mjs"), withSeed(blocks[0]?.[1] ?? ""));
  const running = new Running(process.execPath, ["property.mjs"], { cwd: folder });
  const { code, stdout, stderr } = await running.ended;
  expect(code, stdout + stderr).toBe(0);
});

test("the first worker continues where it stopped", { timeout: 60_000 }, async () => {
  const text = readFileSync(path.join(repository, "docs/start/getting-started.md"), "utf8");
  const blocks = [...text.matchAll(/```(?:js|text)\n(.*?)```/gs)];
  const [order = "", worker = "", printed] = blocks.map(([, block]) => block);
  writeFileSync(path.join(folder, "order.mjs"), order);
  writeFileSync(path.join(folder, "worker.mjs"), worker);
  const run = (file: string): Running => new Running(process.execPath, [file], { cwd: folder });
  // nodemon restarts a program with SIGUSR2.
  for (const signal of ["SIGUSR2", "SIGINT"] as const) {
    expect(await run("order.mjs").ended).toMatchObject({ code: 0 });
    const running = run("worker.mjs");
    await running.says(/pear/);
    running.child.kill(signal);
    expect(await running.ended).toMatchObject({ code: 0, stdout: printed });
  }
  await using client = connect(fromProfile({ file: path.join(folder, ".cairn", "profile.yaml") }));
  expect(await client.group("shipping").committed("purchases")).toContain(4);
});

test("after a hot reload, the new worker gets the records", { timeout: 60_000 }, async () => {
  const text = readFileSync(path.join(repository, "docs/build/workers.md"), "utf8");
  const [, block] = /## Develop.*?```js\n(.*?)```/s.exec(text) ?? [];
  const charge = `const charge = (record) => globalThis.handled(import.meta.url, record.text());`;
  writeFileSync(path.join(folder, "module.mjs"), `${CLIENT}${charge}\n${block}`);
  const server = `${CLIENT}
    await client.createTopic("payments", { ifMissing: true });
    for (const load of ["old", "new"]) {
      const handler = new Promise((resolve) => {
        globalThis.handled = (url, text) => text === load && resolve(url.split("?")[1]);
      });
      await import("./module.mjs?" + load);
      await client.topic("payments").append([{ value: load }], { partition: 0 });
      console.log(await handler);
    }
    process.exit();`;
  writeFileSync(path.join(folder, "server.mjs"), server);
  const ended = await new Running(process.execPath, ["server.mjs"], { cwd: folder }).ended;
  expect(ended).toMatchObject({ code: 0, stdout: "old\nnew\n" });
});

test.each([
  ["start/getting-started", "Try it", /home.*checkout/s],
  ["operate/offloading", "Switch it on", /6h/],
  ["operate/configuration", "Settings of the cluster", /topic-retention-ms\W+7d/],
])("the commands of %s under '%s' run", { timeout: 60_000 }, async (page, heading, printed) => {
  // At a terminal, a reader would answer the question of these two.
  const consent = `case "$1 $2" in "settings set" | "topics configure") set -- "$@" --yes; esac`;
  const cairn = `cairn() { ${consent}; '${process.execPath}' '${mainFile}' "$@"; }`;
  const script = [cairn, ...blocksOf(heading, `docs/${page}.md`)].join("\n");
  const { code, stdout } = await new Running("bash", ["-ec", script], { cwd: folder }).ended;
  expect(code).toBe(0);
  expect(stdout).toMatch(printed);
});

// Each of those tests has a timeout of its own.
test("the tests of the pages on testing pass", { timeout: 600_000 }, async () => {
  const text = ["testing", "testing-examples", "linearizability"]
    .map((page) => readFileSync(path.join(repository, `docs/test/${page}.md`), "utf8"))
    .join("\n");
  for (const [at, [, block = ""]] of [...text.matchAll(/```ts\n([\s\S]*?)```/g)].entries()) {
    // A whole sweep takes half a minute, so it runs only with more effort.
    const source = cases(1) > 1 ? block : block.replace("{ sweep: true }", "{ forMs: 5000 }");
    writeFileSync(path.join(folder, `${at}.test.ts`), withSeed(source));
  }
  // As for an installed package.
  const config = "export default { test: { server: { deps: { external: [/dist/] } } } };";
  writeFileSync(path.join(folder, "vitest.config.mjs"), config);
  const vitest = path.join(repository, "node_modules", ".bin", "vitest");
  const { code, stderr } = await new Running(vitest, ["run"], { cwd: folder }).ended;
  expect(code, stderr).toBe(0);
});
