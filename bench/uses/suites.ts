// All uses, by suite. As a program, it measures some uses of one suite on new nodes, and prints a line
// of JSON for each: `node suites.js OPTIONS NAME...`.

import { describeError } from "../../src/core/base/failure.ts";
import { APPEND_USES, EMBEDDED_USES } from "./appends.ts";
import { Bed, type Use, type Uses } from "./bed.ts";
import { CHECK_USES } from "./checks.ts";
import { COMMAND_USES } from "./commands.ts";
import type { Cost } from "./costs.ts";
import { FAILURE_USES } from "./failures.ts";
import { LOG_V1_USES } from "./log-v1.ts";
import { MACHINE_USES } from "./machines.ts";
import { READ_USES } from "./reads.ts";
import { REST_USES } from "./rest.ts";
import { SECURED_USES } from "./secured.ts";
import { listBackupUses, listDumpUses } from "./storage.ts";
import { WORKER_USES } from "./workers.ts";

export type Outcome = { readonly name: string } & (
  | { readonly cost: Cost }
  | { readonly error: string }
);

export const SUITES: Readonly<Record<string, Uses>> = {
  commands: COMMAND_USES,
  rest: REST_USES,
  grpc: LOG_V1_USES,
  appends: APPEND_USES,
  reads: READ_USES,
  workers: WORKER_USES,
  secured: SECURED_USES,
  backups: listBackupUses(false),
  "backups-singles": listBackupUses(true),
  dumps: listDumpUses(false),
  "dumps-singles": listDumpUses(true),
  embedded: EMBEDDED_USES,
  machines: MACHINE_USES,
  checks: CHECK_USES,
  failures: FAILURE_USES,
};

/** COMPAT 0.8: it lacks the features of these suites, so `--against` leaves them out for the other build. */
export const NEW_SUITES: readonly string[] = ["machines", "checks", "failures"];

export const USES: Uses = Object.assign({}, ...Object.values(SUITES));

if (import.meta.main) {
  const [options = "", ...names] = process.argv.slice(2);
  const bed = new Bed(JSON.parse(options));
  const end = (code: number) => bed.close().finally(() => process.exit(code));
  process.once("SIGINT", () => end(130)).once("SIGTERM", () => end(130));
  for (const name of names) {
    const outcome: Outcome = await (USES[name] as Use).measure(bed).then(
      (cost) => ({ name, cost }),
      (error) => ({ name, error: describeError(error) }),
    );
    process.stdout.write(`${JSON.stringify(outcome)}\n`);
  }
  await end(0);
}
