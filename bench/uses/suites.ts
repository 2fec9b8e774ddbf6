// All uses, by suite. As a program, it measures some uses of one suite on new nodes, and prints a line
// of JSON for each: `node suites.js OPTIONS NAME...`.

import { describeError } from "../../src/core/base/failure.ts";
import { APPEND_USES, EMBEDDED_USES } from "./appends.ts";
import { Bed, type Use, type Uses } from "./bed.ts";
import { COMMAND_USES } from "./commands.ts";
import type { Cost } from "./costs.ts";
import { LOG_V1_USES } from "./log-v1.ts";
import { READ_USES } from "./reads.ts";
import { REST_USES } from "./rest.ts";
import { SECURED_USES } from "./secured.ts";
import { listStorageUses } from "./storage.ts";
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
  storage: listStorageUses(false),
  singles: listStorageUses(true),
  embedded: EMBEDDED_USES,
};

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
