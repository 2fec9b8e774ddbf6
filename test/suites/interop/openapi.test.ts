// The usual generators make clients from /openapi.json. Each client compiles, and calls every operation
// with offsets and times that need more than 32 bits. The programs in openapi/ print what they got.

import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { fetchTool } from "../deploy/tools.ts";
import { repository, shell, useFolder, useProgram } from "../e2e/program.ts";
import { LoneNode } from "../e2e/storage/lone-node.ts";

useProgram();
const cwd = useFolder();
const tools = fetchTool("openapi");
const GAP = 5_000_000_000;
const GENERATE = '"$TOOLS/run" generate -i openapi.json';

/** Each has its program, and the commands that build and run it. */
const CLIENTS = [
  {
    name: "go",
    program: "main.go",
    build: `${GENERATE} -g go -o client -p withGoMod=false --global-property apis,models,supportingFiles,apiTests=false &&
      go mod init example && go build -o main .`,
    run: "./main",
  },
  {
    name: "typescript-fetch",
    program: "main.mts",
    build: `${GENERATE} -g typescript-fetch -o client &&
      "$MODULES/.bin/tsc" --strict --module nodenext --typeRoots "$MODULES/@types" --types node main.mts`,
    run: "node main.mjs",
  },
  {
    name: "python",
    program: "with_urllib3.py",
    build: `${GENERATE} -g python -p packageName=client,generateSourceCodeOnly=true`,
    run: "python with_urllib3.py",
  },
  {
    name: "openapi-python-client",
    program: "with_httpx.py",
    build:
      "openapi-python-client generate --path openapi.json --output-path client --meta none --fail-on-warning",
    run: "python with_httpx.py",
  },
];

test.skipIf(tools === null).for(CLIENTS)(
  "the client $name can use every operation",
  { timeout: 600_000 },
  async ({ name, program, build, run }) => {
    const folder = path.join(cwd, name);
    mkdirSync(folder);
    const node = await LoneNode.start(folder, "lost");
    await node.client.createTopic("orders");
    await node.ask("backup --to backup");
    await node.restore("backup", "restored", "--offset-gap", `${GAP}`);

    const document = await (await fetch(`${node.rest}/openapi.json`)).text();
    writeFileSync(path.join(folder, "openapi.json"), document);
    writeFileSync(path.join(folder, "value"), "plain");
    cpSync(path.join(import.meta.dirname, "openapi", program), path.join(folder, program));
    const env = {
      TOOLS: `${tools}`,
      MODULES: path.join(repository, "node_modules"),
      PATH: `${tools}/bin${path.delimiter}${process.env["PATH"]}`,
    };
    const inFolder = async (line: string) => {
      const { code, stdout, stderr } = await shell(line, { cwd: folder, env });
      expect(code, stdout.slice(-4000) + stderr).toBe(0);
      return stdout;
    };
    await inFolder(build);
    const { failure, ...seen } = JSON.parse(await inFolder(`${run} ${node.rest} orders < value`));

    const stored = await Array.fromAsync(node.client.topic("orders").read());
    const [single] = await Array.fromAsync(node.client.read());
    const order = [GAP, 1_800_000_000_000, { id: 17 }];
    const rest = [
      [GAP + 1, stored[1]?.timestampMs, null],
      [GAP + 2, stored[2]?.timestampMs, "plain"],
    ];
    const ofDefault = [[0, single?.timestampMs, "orders"]];
    expect(seen).toEqual({
      appendRecords: GAP,
      appendValues: GAP + 2,
      readRecords: [[order, ...rest], GAP + 3],
      readRecord: [order],
      listTopics: GAP + 3,
      appendToDefault: 0,
      readDefaultRecord: ofDefault,
      readDefaultRecords: ofDefault,
      getOpenApi: JSON.parse(document).openapi,
    });
    expect(failure).toBe("UNKNOWN_TOPIC");
    expect(stored[2]?.headers).toMatchObject([{ name: "Idempotency-Key" }]);
    const operations = Array.from(document.matchAll(/"operationId":"(\w+)"/g), ([, id]) => id);
    expect(Object.keys(seen).sort()).toEqual(operations.sort());
  },
);
