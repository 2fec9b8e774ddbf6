// A flag that a command would ignore is refused before the command runs.

import type { Command } from "commander";
import { expect, test } from "vitest";
import { loadAgentConfig } from "../../src/agent/config/config.ts";
import { createProgram } from "../../src/cli/commands.ts";
import type { CommandError } from "../../src/terminal/exit.ts";

/** The flags that are refused. No command really runs. */
function refusedIn(line: string): Promise<unknown> {
  const program = createProgram({ version: "0", mainFile: "", settings: null });
  const disarm = (command: Command): void =>
    command.action(() => undefined).commands.forEach(disarm);
  program.commands.forEach(disarm);
  return program.parseAsync(line.split(" "), { from: "user" }).then(
    () => [],
    ({ lines }: CommandError) => lines.map((text) => text.split(":")[0]),
  );
}

test.each([
  ["backup --to dir", "--key-file k"],
  ["backup --to -", "--key-file k"],
  ["backup --to s3://b/p --key-file new", "--key-file old"],
  ["backup --to dir", "--s3-endpoint url"],
  ["backup verify dir", "--key-file k"],
  ["log dump dir", "--s3-credentials-dir c"],
  ["restore a.tar dir --check-objects none", "--offload-key-file k"],
  ["restore a dir --if-empty", "--if-node n1"],
  ["status --tls-cert-file c", "--as ann"],
  ["topics list --tls-cert-file c", "--certs-dir d"],
  ["tail --addr a:1 --certs-dir d --as ann", "--profile p"],
  ["consume --topic a", "--topic b"],
  ["status --addr a:1 --addr a:1 --json --json", "--addr b:1"],
  ["access allow a --topic a --topic b --host ::1 --host ::2 --dead-letter c", "--dead-letter d"],
  ["produce --header a=1 --header b=2 --topic a", "--topic b"],
  ["dev --start-again", "--fresh"],
  ["event --watch", "--no-coalesce"],
  ["certs show a.pem", "--dir d"],
])("`%s` runs, but not with %s", async (line, flag) => {
  expect(await refusedIn(line)).toEqual([]);
  expect(await refusedIn(`${line} ${flag}`)).toEqual([flag.split(" ")[0]]);
});

test("flags in front of a subcommand must be its own", async () => {
  expect(await refusedIn("backup --key-file k --rate 1M verify s3://b/p")).toEqual(["--rate"]);
});

test.each(["s3-endpoint", "s3-credentials-dir", "advertise-addr"])(
  "an agent refuses an unused %s",
  (key) => {
    const flags = { "node-name": "n1", peers: "n1=a:1" };
    expect(loadAgentConfig(flags, {}).address).toBe("a:1");
    expect(() => loadAgentConfig({ ...flags, [key]: "b" }, {})).toThrow(`${key}: `);
  },
);
