// The Go and the Python program of docs/interfaces/rest-grpc.md: clients are generated as the page says,
// and run against a development cluster.

import { spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { fetchTool } from "../deploy/tools.ts";
import { type Running, repository, start, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const page = readFileSync(path.join(repository, "docs/interfaces/rest-grpc.md"), "utf8");
const folder = useFolder();
const goModule = path.join(folder, "go");
const python = fetchTool("grpc", "python");
const go = fetchTool("grpc", "go");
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
  const { stdout, stderr, status } = spawnSync("bash", ["-c", line], {
    cwd: directory,
    env: {
      ...process.env,
      CGO_ENABLED: "0",
      PATH: `${python}/bin:${go}/bin:${process.env["PATH"]}`,
    },
    encoding: "utf8",
  });
  expect(stderr).toBe("");
  expect(status).toBe(0);
  return stdout;
}

describe.skipIf(python === null || go === null)("the page for other languages", () => {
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
    run(commandOf("python -m grpc_tools.protoc"), folder);
    const printed = run(`python example.py ${address}`, folder);
    expect(printed).toMatch(/^\d+ from Python\nTrue True\n$/);
  });

  test("has a Go program that runs", () => {
    mkdirSync(goModule, { recursive: true });
    writeFileSync(path.join(goModule, "main.go"), example("main.go"));
    for (const name of ["go.mod", "go.sum"])
      copyFileSync(`${go}/${name}`, path.join(goModule, name));
    // Python's tools contain protoc.
    run(`python -m grpc_tools.${commandOf("protoc ")}`, goModule);
    run(`go mod edit -module example && go build -o '${folder}/example' .`, goModule);
    expect(run(`./example ${address}`, folder)).toMatch(/^\d+ from Go\n$/);
  });
});
