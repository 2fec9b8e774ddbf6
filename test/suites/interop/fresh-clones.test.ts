// The README's four commands straight after `git clone`, and the package that a clone gives. The
// combinations cover each npm, and machines with and without a C++ compiler. The clones
// have the last commit, without the changes of the working tree.

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import path from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import { withSeed } from "../../effort.ts";
import { tarballOf } from "../../npm.ts";
import { run } from "../deploy/tools.ts";
import { Running, repository, useFolder, useProgram } from "../e2e/program.ts";

useProgram();
const folder = useFolder();

interface Setup {
  readonly npm: string;
  readonly hasCompiler: boolean;
  readonly variables?: readonly string[];
}

type Command = keyof typeof COMMANDS;

const COMBINATIONS: readonly (Setup & { readonly commands: readonly Command[] })[] = [
  { npm: "11", hasCompiler: true, commands: ["sim", "demo", "start", "test"] },
  {
    npm: "12",
    hasCompiler: false,
    variables: ["NODE_ENV=production"],
    commands: ["start", "demo", "sim"],
  },
];

const COMPILERS = /(^|-)(c\+\+|g\+\+|cc|gcc|clang(\+\+)?|make)(-\d+)?$/;
const INSTALLING = "cairn: installing the dependencies";
const TIMEOUT = { timeout: 3_600_000 };

/** A user's terminal, in a folder of its own. */
class Terminal {
  readonly cwd: string;
  readonly index: string;
  readonly #settings: readonly string[];

  constructor(cwd: string, setup: Setup) {
    this.cwd = cwd;
    this.index = setup.hasCompiler ? "mmap" : "file";
    // What npm and Vitest have set for this test must not reach the commands.
    const inherited = Object.keys(process.env).filter((name) =>
      /^(npm_|VITEST|NODE_ENV|CXX)/.test(name),
    );
    this.#settings = [
      ...inherited.map((name) => `--unset=${name}`),
      `PATH=${programsOf(setup)}`,
      // With this, the tests insist on the mapped index.
      `CI=${setup.hasCompiler || ""}`,
      ...(setup.variables ?? []),
    ];
  }

  start(...words: string[]): Running {
    return new Running("env", [...this.#settings, ...words], { cwd: this.cwd });
  }

  async run(...words: string[]) {
    const command = this.start(...words);
    const ended = await command.ended;
    expect(ended.code, command.output).toBe(0);
    return ended;
  }
}

/** A folder with this Node.js, this npm, and the system's other programs. */
function programsOf({ npm, hasCompiler }: Setup): string {
  const programs = path.join(folder, `programs-${npm}-${hasCompiler}`);
  if (existsSync(programs)) return programs;
  const prefix = path.join(folder, `npm-${npm}`);
  if (!existsSync(prefix)) run("npm", ["install", "--prefix", prefix, `npm@${npm}`]);
  const files = new Map([["node", process.execPath]]);
  for (const from of [path.join(prefix, "node_modules/.bin"), "/usr/bin"])
    for (const name of readdirSync(from))
      if (!files.has(name) && (hasCompiler || !COMPILERS.test(name)))
        files.set(name, path.join(from, name));
  mkdirSync(programs);
  for (const [name, file] of files) symlinkSync(file, path.join(programs, name));
  return programs;
}

/** Each checks its result, and returns what it has written to standard error. */
const COMMANDS = {
  async demo(terminal: Terminal) {
    const { stdout, stderr } = await terminal.run("npm", "run", "demo");
    expect(stdout).toContain(`index: ${terminal.index}`);
    expect(stdout).toMatch(/^PASS /m);
    return stderr;
  },
  async start(terminal: Terminal) {
    const cluster = terminal.start("npm", "start");
    const [, index] = await cluster.says(/index: (\w+);/);
    const status = await terminal.run("npx", "cairn", "status");
    cluster.child.kill("SIGINT");
    const { stderr } = await cluster.ended;
    expect(index).toBe(terminal.index);
    expect(status.stdout).toContain("leader");
    return stderr;
  },
  async sim(terminal: Terminal) {
    const words = "npm run --silent sim -- --seed 17 --json".split(" ");
    const { stdout, stderr } = await terminal.run(...words);
    expect(JSON.parse(stdout)).toMatchObject({ verdict: "pass" });
    return stderr;
  },
  async test(terminal: Terminal) {
    const { stdout, stderr } = await terminal.run("npm", "test");
    expect(stdout).toMatch(/^tests: \d+ passed, 0 failed/m);
    return stderr;
  },
};

for (const { commands, ...setup } of COMBINATIONS) {
  const name = `npm ${setup.npm}, ${setup.hasCompiler ? "a" : "no"} compiler`;
  const clone = path.join(folder, `clone-${setup.npm}`);
  const builtAt = () => statSync(path.join(clone, "dist/bundle/command/main.js")).mtimeMs;

  describe(`a fresh clone with ${name}`, TIMEOUT, () => {
    const [first = "demo", ...later] = commands;
    const terminal = () => new Terminal(clone, setup);

    test(`installs, builds and runs ${first}`, async () => {
      run("git", ["clone", "--quiet", repository, clone]);
      const said = await COMMANDS[first](terminal());
      expect(said).toContain(INSTALLING);
      expect(said).toContain(setup.hasCompiler ? "compiling mmap-io" : "c++ is missing");
    });

    test.each(later)("then runs %s, and builds nothing again", async (command) => {
      const before = builtAt();
      const said = await COMMANDS[command](terminal());
      expect(said).not.toContain(INSTALLING);
      expect(said).not.toMatch(/^cairn: .*mmap-io/m);
      expect(builtAt()).toBe(before);
      expect(run("git", ["-C", clone, "status", "--porcelain"])).toBe("");
    });
  });
}

describe("npm 12, which blocks install scripts,", TIMEOUT, () => {
  const terminalIn = (name: string) => {
    mkdirSync(path.join(folder, name));
    const setup = { npm: "12", hasCompiler: true };
    return new Terminal(path.join(folder, name), setup);
  };

  async function expectInstalled(name: string, ...source: string[]): Promise<void> {
    const project = terminalIn(name);
    writeFileSync(path.join(project.cwd, "package.json"), "{}");
    await project.run("npm", "install", ...source);
    const { stdout } = await project.run("npx", "--no-install", "cairn", "demo");
    expect(stdout).toContain("index: mmap");
    await expectReadmePrograms(project);
  }

  async function expectReadmePrograms(project: Terminal): Promise<void> {
    const readme = readFileSync(path.join(project.cwd, "node_modules/cairnlog/README.md"), "utf8");
    const programs = [...readme.matchAll(/Save this as `(.+?)`.*?```[jt]s\n(.*?)```/gis)];
    expect(programs.map(([, name]) => name)).toEqual(["counter.ts", "property.mjs", "try.mjs"]);
    const [port] = await findFreePorts(1);
    for (const [, name = "", text = ""] of programs)
      writeFileSync(path.join(project.cwd, name), withSeed(text.replaceAll(":8401", `:${port}`)));
    const print = async (name: string) => (await project.run("node", name)).stdout;
    expect([await print("counter.ts"), await print("counter.ts")]).toEqual(["5\n5\n", "10\n10\n"]);
    await project.run("npm", "install", "fast-check");
    expect(await print("property.mjs")).toContain("have kept every guarantee");
    const cluster = project.start("node_modules/.bin/cairn", "dev");
    onTestFinished(async () => void (cluster.child.kill() && (await cluster.ended)));
    await cluster.says(/n1 127\.0\.0\.1:\d+ /);
    expect([await print("try.mjs"), await print("try.mjs")]).toEqual([
      "0 2 apples\n",
      "1 2 apples\n",
    ]);
  }

  test("packs a fresh clone, and installs a package that has the mapped index and runs the README's programs", async () => {
    const clone = terminalIn("packed");
    run("git", ["clone", "--quiet", repository, clone.cwd]);
    const { stdout } = await clone.run("npm", "pack", "--json", "--foreground-scripts=false");
    await expectInstalled("from-tarball", path.join(clone.cwd, tarballOf(stdout)));
  });

  test("installs such a package from a Git URL", async () => {
    await expectInstalled("from-git", "--allow-git=root", `git+file://${repository}`);
  });
});
