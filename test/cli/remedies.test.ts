// What messages, alerts and the chart advise: the commands and flags exist, and rights are the least.

import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import {
  DEFAULT_MODEL,
  openCasbinAuthorizer,
} from "../../src/adapters/access/casbin-authorizer.ts";
import * as settings from "../../src/agent/config/settings.ts";
import { Access } from "../../src/api/service/access.ts";
import { Caller } from "../../src/api/service/caller.ts";
import { statusOf } from "../../src/api/service/fault-status.ts";
import { createProgram } from "../../src/cli/commands.ts";
import { whyUnusable } from "../../src/terminal/text-file.ts";
import { repository } from "../suites/e2e/program.ts";

const program = createProgram({ version: "1", mainFile: "main.js", settings });

/** Prose may follow a command, so only flags, and the words that must be commands, are checked. */
function exists(line: string): boolean {
  const words = line.trim().split(/ +/);
  let command = program;
  for (const word of words) {
    const next = command.commands.find((each) => each.name() === word);
    if (next === undefined) {
      const isProse = ["shows", "allows"].includes(word);
      if (command.commands.length > 0 && /^[a-z]/.test(word) && !isProse) return false;
      break;
    }
    command = next;
  }
  // The simulator parses its own flags.
  if (command.name() === "sim") return true;
  const flags = [command, ...command.commands].flatMap(({ options }) =>
    options.map(({ long }) => long),
  );
  return words.every((word) => !/^--\w/.test(word) || flags.includes(/^[\w-]+/.exec(word)?.[0]));
}

test("every suggested command exists, with its flags", () => {
  expect(["topic list", "topics show", "topics list --size"].filter(exists)).toEqual([]);
  const suggested = ["src", "deploy/helm", "deploy/systemd"]
    .flatMap((folder) =>
      readdirSync(path.join(repository, folder), { recursive: true, encoding: "utf8" }).map(
        (name) => path.join(repository, folder, name),
      ),
    )
    .filter((file) => /\.(tsx?|yaml|txt|service)$/.test(file))
    .flatMap((file) => readFileSync(file, "utf8").split("\n"))
    // Comments advise no user, and the labels of hashes only look like commands.
    .filter((line) => !/^\s*(\/\/|\/?\*)|sha256|versions of cairn/.test(line))
    .flatMap((line) => [
      ...line.matchAll(
        /(?<![\w/.-])(?:cairn|\$\{program(?:Name\(\))?\}) ([a-z](?:[\w =:/${}-]|\.\w)*)/g,
      ),
    ])
    .map(([, command = ""]) => command);
  expect(suggested.length).toBeGreaterThan(100);
  expect(suggested.filter((line) => !exists(line))).toEqual([]);
});

test("a path with a space stays one word of a command", () => {
  expect(whyUnusable("/no such/data", { code: "EACCES" })).toContain("'/no such/data'`");
});

test("a denial names a smaller right that is enough", async () => {
  const ann = new Caller("ann");
  const denialsWith = async (text: string) => {
    const rules = await openCasbinAuthorizer(
      { file: "model", text: DEFAULT_MODEL },
      { file: "policy", text },
    );
    const access = new Access(rules, { notice: () => undefined }, null);
    const faults = [
      access.refusalOfMethod(ann, "/cairn.v1.Log/Append"),
      access.refusalOfTopic(ann, "orders"),
    ];
    return faults.map((fault) => fault && statusOf(fault).message);
  };
  const [produce, describe] = ["p, ann, topic/orders, produce\n", "p, ann, *, describe\n"];
  expect(await denialsWith(produce)).toEqual([
    expect.stringContaining("describe on * is enough"),
    null,
  ]);
  expect(await denialsWith(describe)).toEqual([
    null,
    expect.stringContaining("produce or admin is enough"),
  ]);
  expect(await denialsWith(produce + describe)).toEqual([null, null]);
});
