// Writes dist/src/descriptors.binpb: the .proto files as `buf` compiles them, which server reflection
// sends to tools such as grpcurl.
import { cpSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import path from "node:path";
import { succeeds } from "./steps.mjs";

/** Where each .proto file comes from, by the name that it has for clients. */
const SOURCES = {
  ".": "proto",
  google: "scripts/proto/google",
  "grpc/health": "node_modules/grpc-health-check/proto/health",
  "grpc/reflection": "node_modules/@grpc/reflection/build/proto/grpc/reflection",
};

/** Returns false, and says why, if the files do not compile. */
export async function writeDescriptors(root) {
  const written = path.join(root, "dist/src/descriptors.binpb");
  const sources = Object.entries(SOURCES).map(([name, from]) => [name, path.join(root, from)]);
  const changedMs = Math.max(...sources.map(([, from]) => newestMs(from)));
  if (changedMs < (statSync(written, { throwIfNoEntry: false })?.mtimeMs ?? 0)) return true;
  const folder = path.join(root, "dist/proto");
  rmSync(folder, { recursive: true, force: true });
  for (const [name, from] of sources) cpSync(from, path.join(folder, name), { recursive: true });
  mkdirSync(path.dirname(written), { recursive: true });
  const buf = path.join(root, "node_modules/@bufbuild/buf/bin/buf");
  const words = [buf, "build", folder, "--as-file-descriptor-set", "-o", written];
  const isWritten = await succeeds(root, process.execPath, words);
  rmSync(folder, { recursive: true, force: true });
  return isWritten;
}

function newestMs(folder) {
  const names = readdirSync(folder, { recursive: true });
  return Math.max(...names.map((name) => statSync(path.join(folder, name)).mtimeMs));
}
