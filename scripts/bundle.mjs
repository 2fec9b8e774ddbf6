// Joins the compiled modules into a few files in dist/bundle, where package.json points. Node.js
// needs longer to find and link hundreds of modules than to run them.
//
// The command contains the dependencies that an agent loads at its start. The library contains
// none, so that a program shares them with Cairn and can update them. All of its exports share
// their chunks, so no class exists twice.
import { chmodSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import path from "node:path";

const root = path.dirname(import.meta.dirname);
const dist = path.join(root, "dist");
const bundles = path.join(dist, "bundle");
/** It is written last, so its time is that of the last complete build. */
const LICENSES = path.join(bundles, "command", "LICENSES.txt");
const INPUTS = [
  "dist/core.tsbuildinfo",
  "dist/main.tsbuildinfo",
  "node_modules/.package-lock.json",
  "package.json",
  "scripts/bundle.mjs",
];
/** These are optional or rarely loaded, or must be the same copy as a tracing SDK's. */
const OUTSIDE_COMMAND =
  /^(@aws-sdk\/|@smithy\/|@opentelemetry\/|@peculiar\/|@grpc\/proto-loader|reflect-metadata)/;

/** The compiled module of an export in package.json. */
export function moduleOf({ types }) {
  return path.join(root, types.replace(/\.d\.ts$/, ".js"));
}

/** Does nothing if the bundles are up to date. Needs the dev dependencies and a finished dist/. */
export async function writeBundles() {
  const timeOf = (file) => statSync(path.resolve(root, file), { throwIfNoEntry: false })?.mtimeMs;
  if (INPUTS.every((file) => (timeOf(file) ?? 0) < timeOf(LICENSES))) return;
  rmSync(bundles, { recursive: true, force: true });
  const { exports, bin } = JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"));
  const entries = Object.values(exports)
    .filter((entry) => typeof entry === "object")
    .map((entry) => [path.basename(entry.default, ".js"), moduleOf(entry)]);
  // sim/start.ts loads it.
  entries.push(["sim-main", path.join(dist, "sim", "main.js")]);
  const [command] = await Promise.all([
    bundle("command", { main: path.join(dist, "src", "main.js") }, OUTSIDE_COMMAND),
    bundle("library", Object.fromEntries(entries), /^[@a-z][^:]|\.\.\/test\/mutants\//),
  ]);
  chmodSync(path.join(root, bin.cairn), 0o755);
  writeFileSync(LICENSES, licensesOf(command.output.flatMap((chunk) => chunk.moduleIds)));
}

async function bundle(name, input, external) {
  const { build } = await import("rolldown");
  return build({
    input,
    external,
    cwd: root,
    platform: "node",
    plugins: [keepModuleUrls(name)],
    output: { dir: path.join(bundles, name), comments: false, minify: false, keepNames: true },
  });
}

/**
 * Some modules find files by their own URL, so each keeps the URL of its file in dist/. If a program
 * bundles Cairn again, they see that bundle's URL, or none.
 */
function keepModuleUrls(name) {
  const handler = (code, id) => {
    if (!id.startsWith(dist + path.sep)) return null;
    const file = path.relative(dist, id).replaceAll(path.sep, "/");
    const url = `import.meta.url?.replace(/\\/bundle\\/${name}\\/[^/]+$/, "/${file}")`;
    return code.replaceAll("import.meta.url", url);
  };
  return { name: "module-urls", transform: { filter: { code: "import.meta.url" }, handler } };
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
