// Gets the programs of a run: the builds of Cairn, and librdkafka.

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import path from "node:path";
import { pathToFileURL } from "node:url";
import { buildBroken } from "../mutants/build.ts";
import { type Edit, isStale, repositoryRoot } from "../mutants/mutant.ts";
import type { Build, Python } from "./options.ts";

const ROUND = /(?<=ROUND = millis\()60_?000(?=\))/;

function outputOf(file: string, ...words: string[]): string {
  return execFileSync(file, words, { encoding: "utf8", stdio: ["ignore", "pipe", 2] }).trim();
}

/** The same confluent-kafka as in the tests of Kafka's clients. Its wheel contains librdkafka. */
export function installPython(): Python {
  return {
    packages: outputOf(path.join(repositoryRoot(), "scripts/ci-tools"), "kafka", "python"),
    // A version manager's shim takes longer to start than a client.
    interpreter: outputOf("python3", "-c", "import sys; print(sys.executable)"),
  };
}

/** The checkout of a commit, which is built from the history, or a folder with a built checkout. */
export function releasedCheckout(commitOrFolder: string): string {
  if (existsSync(path.join(commitOrFolder, "dist"))) return path.resolve(commitOrFolder);
  const script = path.join(repositoryRoot(), "scripts/released.mjs");
  return path.resolve(outputOf(process.execPath, script, commitOrFolder), "../../..");
}

/**
 * An agent works on its archive once a minute, and has no setting for that. So it runs from a copy
 * with another constant, which a build during the run does not change either.
 */
export async function copyBuild(checkout: string, copy: string, roundMs: number): Promise<Build> {
  const compiled = path.join(copy, "dist/src");
  const filter = (file: string) => !/\.(map|d\.ts)$/.test(file);
  cpSync(path.join(checkout, "dist/src"), compiled, { recursive: true, filter });
  for (const name of ["package.json", "node_modules", "proto"]) {
    symlinkSync(path.join(checkout, name), path.join(copy, name));
  }
  const features = path.join(compiled, "core/base/features.js");
  if (!existsSync(features)) throw new Error(`${checkout} is older than 0.8`);
  const { FEATURE_LEVEL_MAX } = await import(pathToFileURL(features).href);
  const archiving = findModule(compiled, "/archiving.js");
  const code = readFileSync(archiving, "utf8");
  if (!ROUND.test(code)) throw new Error(`${archiving} does not match ${ROUND}`);
  writeFileSync(archiving, code.replace(ROUND, String(roundMs)));
  return { main: path.join(compiled, "main.js"), featureLevelMax: FEATURE_LEVEL_MAX };
}

/** Builds may have the module in different folders. */
function findModule(compiled: string, ending: string): string {
  const files = readdirSync(compiled, { recursive: true, encoding: "utf8" });
  const file = files.find((name) => name.endsWith(ending));
  if (file === undefined) throw new Error(`${compiled} has no ${ending}`);
  return path.join(compiled, file);
}

/** Puts a bug into a copy of the current build. */
export async function plant(mutant: Edit, copy: string): Promise<void> {
  if (isStale(mutant)) throw new Error(`${mutant.name} no longer matches ${mutant.file}`);
  const broken = await buildBroken(mutant);
  const module = mutant.file.replace(/\.ts$/, ".js");
  try {
    cpSync(path.join(broken.dist, module), path.join(copy, "dist", module));
  } finally {
    broken.remove();
  }
}
