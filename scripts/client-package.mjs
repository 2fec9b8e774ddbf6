#!/usr/bin/env node
// Writes the package `cairnlog-client` into a new folder: the built files that the client imports,
// and only their dependencies. With --pack in place of the folder, it writes the tarball here.
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { build } from "./build.mjs";

const root = path.dirname(import.meta.dirname);
const IMPORT = /(?:^(?:import|export) [^;"]*from |^import |\b(?:import|require)\()"([^"]+)"/gm;
const README = `# cairnlog-client

The client library of Cairn, a replicated commit log, without the server. It has the same exports as \`cairnlog/client\`,
and \`cairnlog-client/resolver\` those of \`cairnlog/resolver\`. The manual is in the package \`cairnlog\`.
`;

function writePackage(folder) {
  const whole = JSON.parse(readFileSync(path.join(root, "package.json"), "utf8"));
  const exports = { ".": whole.exports["./client"], "./resolver": whole.exports["./resolver"] };
  const files = new Set(filesIn(exports));
  const dependencies = {};
  mkdirSync(folder);
  for (const file of files) {
    const text = readFileSync(path.join(root, file), "utf8");
    mkdirSync(path.dirname(path.join(folder, file)), { recursive: true });
    writeFileSync(path.join(folder, file), text.replace(/^\/\/# sourceMappingURL.*/m, ""));
    for (const [, name] of text.matchAll(IMPORT)) {
      if (name.startsWith("node:")) continue;
      // Declarations name the source, and mean its declarations.
      if (name.startsWith(".")) files.add(path.join(file, "..", name.replace(/\.ts$/, ".d.ts")));
      else if (name in whole.dependencies) dependencies[name] = whole.dependencies[name];
      else throw new Error(`${file} imports ${name}, which is no dependency`);
    }
  }
  const { version, license, author, repository, type, engines } = whole;
  const own = { name: "cairnlog-client", description: "The client library of Cairn." };
  const shared = { version, license, author, repository, type, engines };
  const manifest = JSON.stringify({ ...own, ...shared, exports, dependencies }, null, 2);
  writeFileSync(path.join(folder, "package.json"), `${manifest}\n`);
  writeFileSync(path.join(folder, "README.md"), README);
  cpSync(path.join(root, "LICENSE"), path.join(folder, "LICENSE"));
}

function writeTarball() {
  const temporary = mkdtempSync(path.join(tmpdir(), "cairn-client-"));
  try {
    const folder = path.join(temporary, "package");
    writePackage(folder);
    execFileSync("npm", ["pack", "--loglevel=warn", folder], { stdio: "inherit" });
  } finally {
    rmSync(temporary, { recursive: true });
  }
}

function filesIn(entry) {
  return typeof entry === "string"
    ? [path.normalize(entry)]
    : Object.values(entry).flatMap(filesIn);
}

const [, , folder] = process.argv;
if (folder === undefined) console.error("usage: node scripts/client-package.mjs FOLDER|--pack");
if (folder !== undefined && (await build({ withCommonJs: true }))) {
  if (folder === "--pack") writeTarball();
  else writePackage(folder);
} else process.exitCode = 1;
