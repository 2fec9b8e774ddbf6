// A PostgreSQL server of the system's packages, for one test.

import { execFileSync } from "node:child_process";
import { chownSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import type { TestContext } from "vitest";
import { systemProgram } from "../deploy/tools.ts";
import { Running } from "../e2e/program.ts";

export const pgConfig = systemProgram("pg_config");
const NOBODY = 65_534;

/** Returns a function that runs SQL. */
export async function startPostgres(
  port: number,
  { onTestFinished }: TestContext,
): Promise<(sql: string) => void> {
  const programs = execFileSync(pgConfig ?? "", ["--bindir"], { encoding: "utf8" }).trim();
  const data = mkdtempSync(path.join(tmpdir(), "cairn-postgres-"));
  // PostgreSQL must not run as root.
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(data, NOBODY, NOBODY);
  const asUser = isRoot
    ? ["setpriv", `--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups"]
    : [];
  const commandOf = (name: string, ...words: string[]): [string, string[]] => [
    "env",
    [`--chdir=${data}`, ...asUser, path.join(programs, name), ...words],
  ];
  execFileSync(...commandOf("initdb", "--no-sync", "--auth=trust", "--username=postgres", data));
  const settings = ["--wal_level=logical", "--fsync=off", "-h127.0.0.1", `-p${port}`, `-k${data}`];
  const server = new Running(...commandOf("postgres", `-D${data}`, ...settings), {});
  onTestFinished(async () => {
    server.child.kill("SIGQUIT");
    await server.ended;
    rmSync(data, { recursive: true });
  });
  await server.says(/ready to accept connections/);
  const address = `postgresql://postgres@127.0.0.1:${port}`;
  return (sql) => void execFileSync(path.join(programs, "psql"), [address, "-c", sql]);
}
