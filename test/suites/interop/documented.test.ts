// The Go and the Python program of docs/interfaces/rest-grpc.md: clients are generated as the page says,
// by the compilers of Debian, and run against a development cluster.

import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Running, repository, start, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const page = readFileSync(path.join(repository, "docs/interfaces/rest-grpc.md"), "utf8");
const folder = useFolder();
const goModule = path.join(folder, "go", "src", "example");
const tools = `eval "$('${repository}scripts/ci-tools' env)"`;
const found = spawnSync("bash", ["-c", tools], { encoding: "utf8" });
let dev: Running;
let address: string;

function example(name: string): Buffer {
  return readFileSync(path.join(repository, "examples", "grpc", name));
}

/** The page's line that begins with `start`, with the repository's own files. */
function commandOf(start: string): string {
  const line = page.split("\n").find((each) => each.startsWith(start)) ?? "";
  return line.replace("node_modules/cairnlog/proto", `${repository}proto`);
}

function run(line: string, directory: string): string {
  const { stdout, stderr, status } = spawnSync("bash", ["-c", `${tools}; ${line}`], {
    cwd: directory,
    encoding: "utf8",
  });
  expect(stderr).toBe("");
  expect(status).toBe(0);
  return stdout;
}

const isExcused = found.status !== 0 && process.env["CAIRN_REQUIRE_ALL"] !== "1";
if (isExcused) process.stderr.write(`documented.test.ts is not run: ${found.stderr}\n`);

describe.skipIf(isExcused)("the page for other languages", () => {
  beforeAll(async () => {
    dev = start(["dev"], { cwd: folder });
    [, address = ""] = await dev.says(/n1 (127\.0\.0\.1:\d+) /);
  });

  afterAll(async () => {
    dev.child.kill("SIGTERM");
    await dev.ended;
  });

  test("has a Python program that runs", () => {
    writeFileSync(path.join(folder, "example.py"), example("example.py"));
    const plugin = '--plugin=protoc-gen-grpc_python="$(command -v grpc_python_plugin)"';
    const generate = commandOf("python -m grpc_tools.protoc");
    run(generate.replace("python -m grpc_tools.protoc", `"$CAIRN_PROTOC" ${plugin}`), folder);
    const printed = run(`"$CAIRN_PYTHON" example.py ${address}`, folder);
    expect(printed).toMatch(/^\d+ from Python\nTrue True\n$/);
  });

  test("has a Go program that runs", () => {
    mkdirSync(goModule, { recursive: true });
    writeFileSync(path.join(goModule, "main.go"), example("main.go"));
    run(commandOf("protoc ").replace("protoc ", '"$CAIRN_PROTOC" '), goModule);
    run(`export GOPATH="$GOPATH:${folder}/go"; go build -o '${folder}/example' .`, goModule);
    expect(run(`./example ${address}`, folder)).toMatch(/^\d+ from Go\n$/);
  });
});
