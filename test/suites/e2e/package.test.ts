// The packed tarball as users get it: every export can be imported from ESM and CommonJS, with its
// types, the client appends and reads, and the command finds the files that it starts or serves.

import { execFile, execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { runInNewContext } from "node:vm";
import { CompressionTypes, Kafka, logLevel } from "kafkajs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { HAS_MMAP } from "../../adapters/disk/index-kinds.ts";
import { TestServer } from "../../api/service/grpc-harness.ts";
import { MemoryCluster } from "../../api/service/memory-node.ts";
import { withSeed } from "../../effort.ts";
import { tarballOf } from "../../npm.ts";
import { jsonLines, Running, useProgram } from "./program.ts";

useProgram();
const root = fileURLToPath(new URL("../../../", import.meta.url));
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  exports: Record<string, string | { types: string; default: string }>;
  dependencies: Record<string, string>;
  bin: Record<string, string>;
};
let home = "";
let packed = "";
let server: TestServer;

/** Installs the tarball beside the dependencies that this repository has, without a network. */
beforeAll(async () => {
  home = mkdtempSync(join(tmpdir(), "cairn-package-"));
  const pack = ["pack", "--foreground-scripts=false", "--json", "--pack-destination", home];
  const tarball = tarballOf(execFileSync("npm", pack, { cwd: root, encoding: "utf8" }));
  execFileSync("tar", ["xzf", join(home, tarball), "-C", home]);
  packed = join(home, "node_modules", "cairnlog");
  mkdirSync(join(home, "node_modules"));
  renameSync(join(home, "package"), packed);
  for (const name of Object.keys(manifest.dependencies)) {
    const link = join(home, "node_modules", name);
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(root, "node_modules", name), link);
  }
  server = await TestServer.start("n1", new MemoryCluster());
});

afterAll(async () => {
  await server.stop();
  rmSync(home, { recursive: true, force: true });
});

const doors = Object.keys(manifest.exports)
  .filter((door) => door !== "./package.json")
  .map((door) => door.replace(/^\./, "cairnlog"));

/** Runs a program as somebody's project has it; what it prints. */
async function run(name: string, source: string, ...flags: string[]): Promise<string> {
  const file = join(home, name);
  writeFileSync(file, withSeed(source));
  // Not the one that waits in place: the server that it talks to lives in this process.
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, file], {
    cwd: home,
    timeout: 120_000,
    env: { ...process.env, ADDRESS: server.address },
  });
  return stdout.trim();
}

describe("the packed package", () => {
  test("has the pages that its messages name", () => {
    const pages = readdirSync(join(root, "docs")).filter((name) => name.endsWith(".md"));
    expect(readdirSync(join(packed, "docs"))).toEqual(expect.arrayContaining(pages));
  });

  test("has the simulator's page, whose engine runs without the globals of Node.js", () => {
    const page = readFileSync(join(packed, "dist", "sim", "tools", "page", "page.html"), "utf8");
    const engine = /id="engine"[^>]*>(.*?)<\/script>/s.exec(page)?.[1];
    const source = { kind: "playground", seed: "1", nodes: 3 };
    const data = JSON.stringify({
      method: "run",
      order: { source, actions: [], openUntilMs: 1000 },
    });
    const results: unknown[] = [];
    const postMessage = (result: unknown) => results.push(result);
    const globals = {
      TextEncoder,
      TextDecoder,
      AbortController,
      AbortSignal,
      URL,
      performance,
      structuredClone,
      postMessage,
    };
    runInNewContext(`${engine};onmessage({ data: ${data} })`, globals, { displayErrors: false });
    expect(results.at(-1)).toMatchObject({ result: { ending: null, names: ["n0", "n1", "n2"] } });
  });

  const pagesOfPackage = () =>
    readdirSync(packed, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".md"),
    );
  const textOf = (name: string) => readFileSync(join(packed, name), "utf8");
  const isMissing = (name: string) => !existsSync(join(packed, name));

  test("has every file that its pages link to", () => {
    const targets = pagesOfPackage().flatMap((page) => {
      const links = textOf(page).match(/(?<=\]\()[^):#]+(?=[#)])/g) ?? [];
      return links.map((link) => join(dirname(page), link));
    });
    expect(targets).toContain("docs/build/client.md");
    expect(targets.filter(isMissing)).toEqual([]);
  });

  test("has every file that the manual names, unless it says that the repository has it", () => {
    const paths =
      /(?<=`|node )(?:bench|deploy|examples|proto|scenarios|scripts|sim|src|test)\/[\w./-]+/g;
    const named = pagesOfPackage()
      .filter((page) => /^(docs|README)/.test(page))
      .map(textOf)
      .filter((text) => !text.includes("Paths on this page are in the repository"))
      .flatMap((text) => text.split("\n\n"))
      .filter((paragraph) => !paragraph.includes("repository"))
      .flatMap((paragraph) => paragraph.match(paths) ?? []);
    expect(named).not.toEqual([]);
    expect(named.filter(isMissing)).toEqual([]);
  });

  test("has no source maps, because it has no sources", () => {
    const files = readdirSync(packed, { recursive: true, encoding: "utf8" });
    expect(files.filter((name) => name.endsWith(".map"))).toEqual([]);
  });

  test("has the bundles in place of the separate modules", () => {
    const files = readdirSync(join(packed, "dist"), { recursive: true, encoding: "utf8" });
    const modules = files.filter((name) => /\.c?js$/.test(name) && !/^bundle|\/view\//.test(name));
    expect(modules.sort()).toEqual(["sim/start.js", "src/adapters/project-files.js"]);
  });

  test("loads every export where an ES module cannot be required, as under Jest", async () => {
    const source = `${doors.map((door) => `require("${door}");`).join("")} console.log("loaded")`;
    expect(await run("all.cjs", source, "--no-experimental-require-module")).toBe("loaded");
  });

  test.each(doors)("exports %s to import, to require, and to the type checker", async (door) => {
    const imported = await run(
      "door.mjs",
      `console.log(Object.keys(await import("${door}")).length)`,
    );
    const required = await run("door.cjs", `console.log(Object.keys(require("${door}")).length)`);
    expect(Number(imported)).toBeGreaterThan(0);
    // A module that is required shows a mark of its kind besides what it exports.
    expect([imported, String(Number(imported) + 1)]).toContain(required);
    const entry = manifest.exports[door.replace("cairnlog", ".")];
    const types = typeof entry === "object" ? entry.types : "";
    expect(existsSync(join(packed, types))).toBe(true);
  });

  const client = `
    const client = connect({ addresses: [process.env.ADDRESS] });
    const { offset } = await client.append([{ value: "from the tarball", key: "k" }]);
    for await (const record of client.read({ from: offset })) {
      console.log(Buffer.from(record.value).toString());
    }
    client.close();`;

  test("appends and reads from ESM", async () => {
    const printed = await run("client.mjs", `import { connect } from "cairnlog/client";${client}`);
    expect(printed).toBe("from the tarball");
  });

  test("appends and reads from CommonJS", async () => {
    const begin = `const { connect } = require("cairnlog");`;
    const printed = await run("client.cjs", `${begin}(async () => {${client}})();`);
    expect(printed).toBe("from the tarball");
  });

  /** Checks a program of somebody who has these types, and throws what the compiler says. */
  function checkTypes(source: string): string {
    writeFileSync(join(home, "types.ts"), source);
    const form = { module: "nodenext", strict: true, noEmit: true, types: [] };
    const project = join(home, "tsconfig.json");
    const compilerOptions = { ...form, skipLibCheck: false };
    writeFileSync(project, JSON.stringify({ compilerOptions, files: ["types.ts"] }));
    const compiler = join(root, "node_modules", ".bin", "tsc");
    return execFileSync(compiler, ["-p", project], { encoding: "utf8" });
  }

  test("has types of the simulator that compile without fast-check", () => {
    const source = `import { drawPlan, runPlan } from "cairnlog/sim";
      export const verdict: string = runPlan(drawPlan("1")).verdict;`;
    expect(checkTypes(source)).toBe("");
  });

  test("simulates a state machine of the user's own, with the user's fast-check", async () => {
    symlinkSync(join(root, "node_modules", "fast-check"), join(home, "node_modules", "fast-check"));
    symlinkSync(join(root, "node_modules", "pure-rand"), join(home, "node_modules", "pure-rand"));
    writeFileSync(join(home, "package.json"), '{ "type": "module" }');
    const source = readFileSync(join(root, "examples", "own-machine.ts"), "utf8");
    expect(checkTypes(`declare const process: { argv: string[] };\n${source}`)).toBe("");
    const example = readFileSync(join(root, "dist", "examples", "own-machine.js"), "utf8");
    const printed = await run("own-machine.js", example.replace("process.argv[2] ?? 3", "1"));
    expect(printed).toBe("the sums were equal in 1 plans");
  });

  test.each([
    ["node:test", ["--test-reporter=tap"], /# pass 1\n# fail 0/],
    ["vitest", [join(root, "node_modules", "vitest", "vitest.mjs"), "run"], /1 passed/],
  ])("runs the manual's property test in %s", async (runner, flags, passed) => {
    for (const name of ["fast-check", "vitest"]) {
      const link = join(home, "node_modules", name);
      if (!existsSync(link)) symlinkSync(join(root, "node_modules", name), link);
    }
    const blocks = textOf("docs/test/testing-examples.md").split(/^```.*\n/m);
    const source = blocks.find((block) => block.includes('from "node:test"')) ?? "";
    writeFileSync(
      join(home, "try.test.mjs"),
      withSeed(source).replace('"node:test"', `"${runner}"`),
    );
    const { stdout } = await promisify(execFile)(process.execPath, [...flags, "try.test.mjs"], {
      cwd: home,
    });
    expect(stdout).toMatch(passed);
  });

  test("runs `cairn test` through npx", async () => {
    mkdirSync(join(home, "node_modules", ".bin"));
    symlinkSync(
      join(packed, manifest.bin["cairnlog"] ?? ""),
      join(home, "node_modules", ".bin", "cairnlog"),
    );
    const service = `node '${join(root, "test/suites/e2e/crash-shop.mjs")}' seed`;
    const check = 'test -s "$CAIRN_RUN_DIR/topics/orders.jsonl"';
    const flags = ["--topic", "orders", "--fault", "crash@before-append:orders", "--tries", "1"];
    const words = [
      "--no-install",
      "cairnlog",
      "test",
      "--service",
      service,
      "--check",
      check,
      ...flags,
    ];
    const { stdout } = await promisify(execFile)("npx", words, { cwd: home });
    expect(stdout).toContain("1 run passed; 1 fault struck");
  });

  test("contains the command, the contract and the license", () => {
    for (const bin of Object.values(manifest.bin)) {
      const help = execFileSync(process.execPath, [join(packed, bin), "--help"], {
        encoding: "utf8",
      });
      expect(help).toContain("cairn");
    }
    for (const file of ["proto/cairn/v1/log.proto", "proto/log/v1/log.proto", "LICENSE"]) {
      expect([file, existsSync(join(packed, file))]).toEqual([file, true]);
    }
  });
});

describe("the packed command", () => {
  const SCENARIO = "node_modules/cairnlog/scenarios/members/rolled-back-voter-waits.json";
  const start = (line: string) => {
    const main = join(packed, manifest.bin["cairn"] ?? "");
    return new Running(process.execPath, [main, ...line.split(" ")], { cwd: home });
  };

  async function startAgent(more = ""): Promise<Running> {
    const [port] = await findFreePorts(1);
    const flags = `--bootstrap --allow-everyone --data-dir data-${port} --rpc-port ${port}`;
    const agent = start(`agent ${flags} ${more}`.trim());
    await agent.says(/"msg":"serving"/);
    return agent;
  }

  async function logUntilStop(agent: Running) {
    agent.child.kill("SIGTERM");
    return jsonLines((await agent.ended).stdout);
  }

  const indexOfAgent = async () =>
    (await logUntilStop(await startAgent())).find(({ msg }) => msg === "index");

  test.runIf(HAS_MMAP)("maps the index, and says how to compile a missing addon", async () => {
    expect(await indexOfAgent()).toMatchObject({ index: "mmap" });
    rmSync(join(packed, "dist", "native"), { recursive: true });
    const { index, fallback } = await indexOfAgent();
    expect(index).toBe("file");
    const [, script = ""] = /not compiled .* run: node (.*)/.exec(fallback) ?? [];
    await promisify(execFile)(process.execPath, [script], { cwd: home });
    expect(await indexOfAgent()).toMatchObject({ index: "mmap" });
  });

  test("starts the threads of the watchdog and of compressed batches", async () => {
    const broker = `127.0.0.1:${await findFreePorts(1)}`;
    const agent = await startAgent(`--kafka-addr ${broker} --kafka-plaintext`);
    const kafka = new Kafka({ brokers: [broker], logLevel: logLevel.NOTHING });
    const [admin, producer] = [kafka.admin(), kafka.producer()];
    await admin.createTopics({ topics: [{ topic: "large" }] });
    await producer.connect();
    const messages = [{ value: randomBytes(100_000) }];
    await producer.send({ topic: "large", messages, compression: CompressionTypes.GZIP });
    await Promise.all([admin.disconnect(), producer.disconnect()]);
    const events = (await logUntilStop(agent)).map(({ msg }) => msg);
    expect(events).toContain("stopped");
    expect(events).not.toContain("watchdog-failed");
    expect(events).not.toContain("check-thread-failed");
  });

  test("serves the console", async () => {
    const dev = start("dev --json");
    const [ready] = await dev.says(/^\{.*\}\n/m);
    const script = await fetch(new URL("/view/app.js", JSON.parse(ready).console));
    expect(await script.text()).toContain("preact");
    dev.child.kill("SIGTERM");
    expect((await dev.ended).code).toBe(0);
  });

  test.each([
    ["sim --seeds 2 --from 1 --jobs 2 --profile quick", /^PASS 2 seeds/m, 0],
    [`sim --plan ${SCENARIO} --check`, /^SAME .* far east/m, 0],
    [`sim --plan ${SCENARIO} --verbose --page run.html`, /^digest /m, 0],
    ["sim --mutant any", /mutants need a clone of the repository/, 64],
    ["docs backups", /^# /, 0],
  ])("runs `%s`", async (line, printed, exit) => {
    const command = start(line);
    const { code } = await command.ended;
    expect(command.output).toMatch(printed);
    expect(code).toBe(exit);
  });
});
