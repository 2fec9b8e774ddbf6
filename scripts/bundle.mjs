// Joins the compiled modules into a few files in dist/bundle, where package.json points. Node.js
// needs longer to find and link hundreds of modules than to run them.
//
// The command contains the dependencies that an agent loads at its start. The library contains
// none, so that a program shares them with Cairn and can update them. All of its exports share
// their chunks, so no class exists twice. Jest cannot require an ES module, so it gets a CommonJS
// copy of the library. Node.js can, and the condition "module-sync" in package.json says so.
//
// The package has these bundles in place of the compiled modules.
import { chmodSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { PROGRAMS } from "../src/adapters/project-files.ts";
import { writeDeclarations } from "./declarations.mjs";

const root = path.dirname(import.meta.dirname);
const dist = path.join(root, "dist");
const bundles = path.join(dist, "bundle");
/** These two are written last, so their times are those of the last complete builds. */
const LICENSES = path.join(bundles, "command", "LICENSES.txt");
const COMMONJS_STAMP = path.join(dist, "commonjs.stamp");
const INPUTS = [
  "dist/core.tsbuildinfo",
  "dist/main.tsbuildinfo",
  "node_modules/.package-lock.json",
  "package.json",
  "scripts/bundle.mjs",
  "scripts/declarations.mjs",
];
/** These are optional or rarely loaded. */
const OUTSIDE_COMMAND = /^(@aws-sdk\/|@smithy\/|@peculiar\/|@grpc\/proto-loader|reflect-metadata)/;
const OUTSIDE_LIBRARY = /^[@a-z][^:]|\.\.\/test\/suites\/mutants\//;
/** The CommonJS copy contains commander, which comes only as an ES module. */
const OUTSIDE_COMMONJS = (id) => id !== "commander" && OUTSIDE_LIBRARY.test(id);
/** What every command loads is one file. */
const SHELL = {
  name: "shell",
  test: /src[\\/](cli[\\/]commands|terminal[\\/](signals|text-file))\.js$/,
};

/** Does nothing if the bundles are up to date. Needs the dev dependencies and a finished dist/. */
export async function writeBundles() {
  if (isCurrent(LICENSES)) return;
  rmSync(LICENSES, { force: true });
  const exported = exportedModules();
  // sim/start.ts loads sim-main.
  const library = { ...exported, ...programModules(), "sim-main": "sim/main.js" };
  const [command] = await Promise.all([
    bundle("command", { main: "src/main.js" }, OUTSIDE_COMMAND, {
      codeSplitting: { groups: [SHELL] },
    }),
    bundle("kafka-tools", { main: "src/cli/kafka-tools/main.js" }, OUTSIDE_COMMAND),
    bundle("library", library, OUTSIDE_LIBRARY),
  ]);
  writeDeclarations(Object.values(exported));
  for (const program of ["command", "kafka-tools"])
    chmodSync(path.join(bundles, program, "main.js"), 0o755);
  writeFileSync(LICENSES, licensesOf(command.output.flatMap((chunk) => chunk.moduleIds)));
}

/** As `writeBundles`. */
export async function writeCommonJs() {
  if (isCurrent(COMMONJS_STAMP)) return;
  rmSync(COMMONJS_STAMP, { force: true });
  await bundle("commonjs", exportedModules(), OUTSIDE_COMMONJS, {
    format: "cjs",
    strict: true,
    exports: "named",
    entryFileNames: "[name].cjs",
    chunkFileNames: "[name]-[hash].cjs",
    dynamicImportInCjs: false,
  });
  writeFileSync(COMMONJS_STAMP, "");
}

function isCurrent(output) {
  const timeOf = (file) => statSync(path.resolve(root, file), { throwIfNoEntry: false })?.mtimeMs;
  return INPUTS.every((file) => (timeOf(file) ?? 0) < timeOf(output));
}

/** The compiled module of each export in package.json, relative to dist/, by its bundle's name. */
function exportedModules() {
  const { exports } = JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"));
  const entries = Object.values(exports)
    .filter((entry) => typeof entry === "object")
    .map((entry) => [
      path.basename(entry.default, ".js"),
      path.relative("dist/types", entry.types).replace(/\.d\.ts$/, ".js"),
    ]);
  return Object.fromEntries(entries);
}

function programModules() {
  const entries = Object.entries(PROGRAMS).map(([name, file]) => [name, file.replace(/ts$/, "js")]);
  return Object.fromEntries(entries);
}

async function bundle(name, modules, external, format = {}) {
  const { build } = await import("rolldown");
  const dir = path.join(bundles, name);
  const input = Object.entries(modules).map(([entry, file]) => [entry, path.join(dist, file)]);
  rmSync(dir, { recursive: true, force: true });
  return build({
    input: Object.fromEntries(input),
    external,
    cwd: root,
    platform: "node",
    plugins: [lazyYaml(name), external === OUTSIDE_COMMAND && ownTracingApi()],
    output: { dir, comments: false, minify: false, keepNames: true, ...format },
  });
}

/**
 * Replaces src/client/lazy-yaml.ts with CommonJS, whose `require` is both lazy and visible to a program's
 * bundler. An ES module cannot contain that, so the library gets it as a file of its own.
 */
function lazyYaml(name) {
  const fileName = "lazy-yaml.cjs";
  const source = 'exports.yaml = () => require("yaml");\n';
  const id = path.join(dist, "src/client", fileName);
  const isApart = name === "library";
  return {
    name: "lazy-yaml",
    buildStart() {
      if (isApart) this.emitFile({ type: "asset", fileName, source });
    },
    resolveId: {
      filter: { id: /\/lazy-yaml\.js$/ },
      handler: () => (isApart ? { id: `./${fileName}`, external: true } : id),
    },
    load: { filter: { id: /lazy-yaml\.cjs$/ }, handler: () => source },
  };
}

/**
 * Gives the command its own copy of OpenTelemetry's API, whose fifty files take a fifth of a start.
 * If an SDK was preloaded, the installed copy is used: an SDK ignores a newer API than its own.
 */
function ownTracingApi() {
  const name = "@opentelemetry/api";
  const id = path.join(dist, "src/tracing-api.cjs");
  const source = `module.exports = globalThis[Symbol.for("opentelemetry.js.api.1")]
    ? require("${name}")
    : require(${JSON.stringify(createRequire(import.meta.url).resolve(name))});`;
  return {
    name: "own-tracing-api",
    resolveId: {
      filter: { id: /^@opentelemetry\/api$/ },
      handler: (_, importer) => (importer === id ? { id: name, external: true } : id),
    },
    load: { filter: { id: /tracing-api\.cjs$/ }, handler: () => source },
  };
}

/** The versions and licenses of the packages that these modules belong to. */
function licensesOf(modules) {
  const PACKAGE = /^.*node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/;
  const others = modules.filter((id) => !id.startsWith(dist + path.sep));
  const folders = new Set(others.flatMap((id) => PACKAGE.exec(id) ?? []));
  const texts = [...folders].sort().map((folder) => {
    const read = (file) => readFileSync(path.join(folder, file), "utf8");
    const { name, version, license } = JSON.parse(read("package.json"));
    const all = readdirSync(folder);
    const files = all.filter((file) => /^(licen[cs]e|notice)/i.test(file));
    // A package without such a file has its license in its README.
    const chosen = files.length > 0 ? files : all.filter((file) => /^readme/i.test(file));
    return [`== ${name} ${version} (${license})`, ...chosen.map(read)].join("\n\n");
  });
  return `The files in this folder contain these packages.\n\n${texts.join("\n\n")}`;
}
