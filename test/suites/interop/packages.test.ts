// Both packages, packed and installed with npm into an empty project, under the tools that people use.

import { execFile } from "node:child_process";
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { promisify, stripVTControlCharacters } from "node:util";
import { beforeAll, expect, test } from "vitest";
import { tarballOf } from "../../npm.ts";
import { blocksOf } from "../deploy/page.ts";
import { repository, useFolder } from "../e2e/program.ts";

const folder = useFolder();
const inside = (...names: string[]) => path.join(folder, ...names);
const project = inside("project");
const TOOLS = [
  "jest@30.5.2",
  "typescript@5.9.3",
  "esbuild@0.28.2",
  "publint@0.3.25",
  "@arethetypeswrong/cli@0.18.6",
  "@types/node@26",
  // The older major version of the peer range. All other tests use the newer one.
  "fast-check@4",
];
const INSTALL = ["install", "--ignore-scripts", "--no-audit", "--no-fund"];
const INSTALL_TIMEOUT_MS = 1_200_000;
const tarballs = { large: "", small: "" };

/** What the program prints. The error of a failure has that, too. */
async function run(cwd: string, file: string, ...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(file, args, { cwd }).catch((error) => {
    throw new Error(`${error.message}\n${error.stdout}`);
  });
  return stdout;
}
const tool = (name: string, ...args: string[]) =>
  run(project, path.join(project, "node_modules/.bin", name), ...args);
const write = (name: string, text: string) => writeFileSync(path.join(project, name), text);

async function pack(source: string): Promise<string> {
  const flags = ["--foreground-scripts=false", "--json", "--pack-destination", folder];
  return inside(tarballOf(await run(source, "npm", "pack", ...flags)));
}

beforeAll(async () => {
  const script = `${repository}scripts/client-package.mjs`;
  tarballs.small = inside((await run(folder, process.execPath, script, "--pack")).trim());
  tarballs.large = await pack(repository);
  mkdirSync(project);
  write("package.json", "{}");
  await run(project, "npm", ...INSTALL, ...Object.values(tarballs), ...TOOLS);
}, INSTALL_TIMEOUT_MS);

/** The service depends on the small package, and its test on the large one. */
const PROGRAM = `
import assert from "node:assert";
import { CairnClient, CairnError, connect, type TypedTopic } from "cairnlog-client";
import * as large from "cairnlog/client";
import { startCluster } from "cairnlog/testing";

async function serve(client: CairnClient, jobs: TypedTopic<{ n: number }>): Promise<number> {
  for await (const batch of client.group("g").consume([jobs])) return batch.records[0].value.n;
  return 0;
}

export async function main(): Promise<string> {
  const cluster = await startCluster({ topics: { jobs: 1 } });
  const own: large.CairnClient = connect({ addresses: cluster.addresses });
  try {
    const jobs = cluster.client.topic<{ n: number }>("jobs", { codec: "json" });
    await own.transaction((tx) => tx.topic(jobs).append([{ value: { n: 7 } }]));
    assert(cluster.client instanceof CairnClient && own instanceof large.CairnClient);
    assert((await cluster.client.describeTopic("no").catch((error) => error)) instanceof CairnError);
    assert((await own.describeTopic("no").catch((error) => error)) instanceof large.CairnError);
    assert(!(new Error() instanceof CairnError) && !(new CairnError("closed", "") instanceof class extends CairnError {}));
    assert.throws(() => connect({ profile: "package.json" }), /profile: .*addresses/);
    const client: CairnClient = cluster.client;
    return "got " + (await serve(own, client.topic(jobs)));
  } finally {
    own.close();
    await cluster.stop();
  }
}`;
const MAIN = `${PROGRAM}\nmain().then(console.log);`;

test("the small one has few packages", async () => {
  const small = inside("small");
  mkdirSync(small);
  writeFileSync(path.join(small, "package.json"), "{}");
  await run(small, "npm", ...INSTALL, tarballs.small);
  const { packages } = JSON.parse(readFileSync(path.join(small, "package-lock.json"), "utf8"));
  const modules = path.join(small, "node_modules");
  const files = readdirSync(modules, { recursive: true, encoding: "utf8" });
  const bytes = files.reduce((sum, file) => sum + lstatSync(path.join(modules, file)).size, 0);
  expect(Object.keys(packages).length).toBeLessThan(40);
  expect(bytes).toBeLessThan(15e6);
  const resolver = 'require("cairnlog-client/resolver").registerCairnResolver()';
  for (const flags of [[], ["--no-experimental-require-module"]])
    await run(small, process.execPath, ...flags, "-e", `require("cairnlog-client"); ${resolver}`);
});

test.each(["small", "large"] as const)(
  "publint and attw accept the %s one",
  { timeout: 600_000 },
  async (size) => {
    // CommonJS shares the declarations of the ES modules. TypeScript allows that since 5.8, but both
    // tools still object to it.
    const said = await tool("publint", "run", "--level", "warning", tarballs[size]);
    const findings = stripVTControlCharacters(said).match(/^\d+\. .*/gm) ?? [];
    expect(findings.filter((line) => !line.includes("types is interpreted as ESM"))).toEqual([]);
    await tool("attw", "--profile", "esm-only", tarballs[size]);
  },
);

test.each([
  ["nodenext", "cts", "cjs"],
  ["node16", "mts", "mjs"],
])("TypeScript 5 compiles module %s in a .%s file", async (module, source, built) => {
  write(`main.${source}`, MAIN);
  const flags = ["--strict", "--esModuleInterop", "--target", "es2022", "--types", "node"];
  await tool("tsc", ...flags, "--module", module, `main.${source}`);
  expect(await run(project, process.execPath, `main.${built}`)).toBe("got 7\n");
});

test("Jest loads the client, the test cluster and the simulator with its defaults", async () => {
  write("service.ts", PROGRAM);
  await tool("esbuild", "service.ts", "--format=cjs", "--outfile=service.js");
  write(
    "service.test.js",
    `const { setTimeout: sleep } = require("node:timers/promises");
    test("cluster", async () => expect(await require("./service").main()).toBe("got 7"), 60_000);
    test("simulator", () => require("cairnlog/sim").simulateApp({ seed: "1", faults: [] }, async ({ connect }) => {
      await sleep(1000);
      expect((await connect().append([{ value: "a" }])).offset).toBe(0);
    }), 60_000);`,
  );
  expect(JSON.parse(await tool("jest", "--json")).numPassedTests).toBe(2);
});

test("fast-check 4 draws and shrinks both kinds of plans", async () => {
  write(
    "property.mjs",
    `import { appPlans, plans } from "cairnlog/sim";
    import fc from "fast-check";
    const smallest = (drawn, holds) => fc.check(fc.property(drawn, holds), { seed: 1 }).counterexample[0];
    const kinds = ["partition", "crash"];
    // chain calls a method that only fast-check's own iterators have.
    const chained = plans(fc, { kinds }).chain((plan) => fc.constant(plan));
    console.log(smallest(chained, ({ mishaps }) => mishaps.length < 2).mishaps.length);
    console.log(smallest(appPlans(fc, { kinds }), () => false).faults.length);`,
  );
  expect(await run(project, process.execPath, "property.mjs")).toBe("2\n0\n");
});

test.each([
  ["esbuild", "cjs"],
  ["rolldown", "esm"],
])("a bundle that %s makes as %s runs without node_modules", async (bundler, format) => {
  write("bundled.ts", MAIN);
  const file = inside(bundler, format === "cjs" ? "main.cjs" : "main.mjs");
  const flags = ["bundled.ts", "--platform=node", `--format=${format}`];
  if (bundler === "esbuild") await tool("esbuild", ...flags, "--bundle", `--outfile=${file}`);
  else {
    const rolldown = path.join(repository, "node_modules/.bin/rolldown");
    await run(project, rolldown, ...flags, "--no-codeSplitting", "--file", file);
  }
  expect(await run(project, process.execPath, file)).toBe("got 7\n");
});

test("the manual's command makes an ES module with esbuild", async () => {
  write("app.ts", MAIN);
  const command = blocksOf("Packages", "docs/build/client.md").find((block) =>
    block.includes("esbuild"),
  );
  await run(project, "sh", "-ec", command ?? "false");
  // Away from the project's node_modules.
  renameSync(path.join(project, "app.mjs"), inside("app.mjs"));
  expect(await run(project, process.execPath, inside("app.mjs"))).toBe("got 7\n");
});
