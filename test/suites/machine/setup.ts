// The global setup of `npm run test:machine`: builds the guest unless it is cached, and installs the
// package. The guest has no network, so everything that needs a registry happens here.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { homedir, tmpdir } from "node:os";
import path from "node:path";
import type { TestProject } from "vitest/node";

declare module "vitest" {
  export interface ProvidedContext {
    /** Has the kernel and the root file system. */
    guestFolder: string;
    /** Each guest sees a copy of it as /job. */
    jobFolder: string;
  }
}

const here = import.meta.dirname;
const root = path.join(here, "../../..");

export function setup(project: TestProject): () => void {
  try {
    execFileSync("bash", [
      "-ec",
      "[ $UID = 0 ]; type debootstrap qemu-img qemu-system-x86_64 tini busybox nc.openbsd",
    ]);
  } catch {
    throw new Error(
      "test:machine needs root on Debian, and: apt-get install debootstrap qemu-system-x86 qemu-utils tini busybox netcat-openbsd",
    );
  }
  project.provide("guestFolder", buildGuest());
  const job = mkdtempSync(path.join(tmpdir(), "cairn-job-"));
  installPackage(job);
  cpSync(path.join(here, "programs"), job, { recursive: true });
  project.provide("jobFolder", job);
  return () => rmSync(job, { recursive: true });
}

/** In the cache of scripts/ci-tools. */
function buildGuest(): string {
  const { CAIRN_TOOLS, XDG_CACHE_HOME = path.join(homedir(), ".cache") } = process.env;
  const script = path.join(here, "build-guest.sh");
  const key = createHash("sha256")
    .update(readFileSync(script))
    .update(process.version)
    .digest("hex");
  const folder = path.join(
    CAIRN_TOOLS ?? path.join(XDG_CACHE_HOME, "cairn-tools"),
    `guest-${key.slice(0, 12)}`,
  );
  const built = path.join(folder, "built");
  if (existsSync(built)) return folder;
  execFileSync("bash", [script, folder], { stdio: "inherit" });
  writeFileSync(built, "");
  return folder;
}

/** By the lines of the production page, in a shell that still has the strict umask of its first step. */
function installPackage(job: string): void {
  process.stderr.write("packing and installing the package\n");
  const page = readFileSync(path.join(root, "docs/operate/production.md"), "utf8");
  const [, lines = "false"] = /```sh\n([^`]*npm install --global.*)/.exec(page) ?? [];
  const prefix = path.join(job, "prefix");
  mkdirSync(prefix);
  // No test's timeout covers this setup, and npm can hang.
  const timeout = 600_000;
  execFileSync("npm", ["pack", "--silent", "--pack-destination", job], { cwd: root, timeout });
  const env = { ...process.env, npm_config_prefix: prefix };
  const script = `chmod 755 . prefix; umask 077\n${lines}`;
  execFileSync("bash", ["-ec", script], { cwd: job, env, timeout });
}
