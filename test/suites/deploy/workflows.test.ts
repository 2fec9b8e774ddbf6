// GitHub's workflows, read by actionlint, and the steps of a release that need no registry.

import { cpSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { expect, test } from "vitest";
import { parse } from "yaml";

import { repository, useFolder } from "../e2e/program.ts";
import { fetchTool, run } from "./tools.ts";

const programs = fetchTool("conda");
const cwd = useFolder();
const NODE_MAJORS = ["26"];

test.skipIf(programs === null)("actionlint finds no fault in the workflows", () => {
  expect(run(path.join(programs ?? "", "actionlint"), ["-no-color"], { cwd: repository })).toBe("");
});

test("the parallel jobs together run every step of .ci/run", () => {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/ci.yml`, "utf8"));
  const all = /^EACH_CHANGE=\((.*)\)$/m.exec(readFileSync(`${repository}.ci/run`, "utf8"))?.[1];
  const inJobs: readonly string[] = jobs.check.strategy.matrix.steps;
  expect(inJobs.flatMap((steps) => steps.split(" ")).sort()).toEqual(all?.split(" ").sort());
});

test("the package, the image and the workflows name one version of Node.js", () => {
  const workflows = ["ci", "nightly", "release"].map((name) => `.github/workflows/${name}.yml`);
  const named = ["package.json", "deploy/Dockerfile", ...workflows].flatMap((file) => [
    ...readFileSync(repository + file, "utf8").matchAll(/node(?::|-version: |": ">=)(\d+)/g),
  ]);
  expect([...new Set(named.map(([, major]) => major))]).toEqual(NODE_MAJORS);
});

test("the nightly run has a job for each step that CI leaves out", () => {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/nightly.yml`, "utf8"));
  const steps = /^NIGHTLY=\((.*)\)$/m.exec(readFileSync(`${repository}.ci/run`, "utf8"))?.[1];
  expect(Object.keys(jobs)).toEqual(expect.arrayContaining(`${steps}`.split(" ")));
});

test("a release publishes nothing before the tests have passed", () => {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/release.yml`, "utf8"));
  const isTested = (job = ""): boolean =>
    job in jobs && (jobs[job].uses === "./.github/workflows/ci.yml" || isTested(jobs[job].needs));
  expect(Object.keys(jobs).filter((job) => !isTested(job))).toEqual([]);
});

test("a release compiles the addon for each Node.js before it packs", () => {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/release.yml`, "utf8"));
  expect(jobs.addons.strategy.matrix.node.map(String)).toEqual(NODE_MAJORS);
  expect(jobs.package.needs).toBe("addons");
});

test.skipIf(programs === null)("a release names its repository and its image", () => {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/release.yml`, "utf8"));
  const steps = [...jobs.package.steps, ...jobs.image.steps];
  for (const file of ["package.json", "deploy/helm"]) {
    cpSync(path.join(repository, file), path.join(cwd, file), { recursive: true });
  }
  const env = {
    PATH: `${process.env["PATH"]}:${programs}`,
    HOME: cwd,
    npm_config_update_notifier: "false",
    GITHUB_SERVER_URL: "https://git.example.com",
    GITHUB_REPOSITORY: "a/b",
    GITHUB_REF_NAME: "v1.2.3",
    REGISTRY: "images.example.com/a",
  };
  const shell = (line: string) => run("bash", ["-ec", line], { cwd, env });
  for (const name of ["Name the repository", "Package the chart"]) {
    shell(steps.find((step) => step.name === name).run);
  }
  expect(shell("cat package.json")).toContain("git+https://git.example.com/a/b.git");
  const values = "certificates.source=secret,certificates.secretName=a,gossip.keySecret=b";
  expect(shell(`helm template a cairn-1.2.3.tgz --set ${values}`)).toContain(
    "images.example.com/a/cairn:1.2.3",
  );
});

/** Runs a step of the release with stand-ins for the programs that need a registry, and returns their calls. */
function callsOf(job: string, name: string, env: Record<string, string>): string {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/release.yml`, "utf8"));
  const step = jobs[job].steps.find((each: { name?: string }) => each.name === name);
  const standIns = `docker() { echo "docker $* $(cat)"; }; helm() { :; }; node() { :; }
    npm() { if [ $1 != view ]; then echo "npm $*"; elif [ $2 = "$PUBLISHED" ]; then echo "\${2#*@}"; fi; }`;
  writeFileSync(path.join(cwd, "env"), "");
  const variables = { PATH: process.env["PATH"], GITHUB_ENV: "env", ...env };
  return run("bash", ["-ec", `${standIns}\n${step.run}\ncat env`], { cwd, env: variables });
}

test("the image needs neither npm nor a secret, and GitHub's token goes to no other registry", () => {
  const { jobs } = parse(readFileSync(`${repository}.github/workflows/release.yml`, "utf8"));
  expect([jobs.image.needs, jobs.version.needs]).toEqual(["version", "test"]);
  expect(jobs.image.permissions.packages).toBe("write");
  const github = { GITHUB_REPOSITORY_OWNER: "Shop", GITHUB_ACTOR: "ann", TOKEN: "token" };
  expect(callsOf("image", "Log in", github)).toMatch(
    /^docker login ghcr.io --username ann .* token\nREGISTRY=ghcr.io\/shop\n$/,
  );
  const other = { ...github, IMAGE_REGISTRY: "images.example.com/a" };
  expect(() => callsOf("image", "Log in", other)).toThrow(
    "REGISTRY_USER: set this secret for images",
  );
  const secrets = { REGISTRY_USER: "bob", REGISTRY_PASSWORD: "secret" };
  expect(callsOf("image", "Log in", { ...other, ...secrets })).toMatch(
    /images.example.com --username bob .* secret\n/,
  );
});

test("a repeated release publishes only the package that is missing", () => {
  expect(callsOf("package", "Publish", { GITHUB_REF_NAME: "v1.2.3-rc.1" })).toMatch(
    /^npm publish \. .* next\nnpm publish \.\/client-package .* next\n$/,
  );
  expect(
    callsOf("package", "Publish", { GITHUB_REF_NAME: "v1.2.3", PUBLISHED: "cairnlog@1.2.3" }),
  ).toMatch(/^npm publish \.\/client-package .* latest\n$/);
});
