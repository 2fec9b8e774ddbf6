// The cases of the benchmark, by the names that docs/reference/failure-model.md#limits gives the limits.

import type { Bed } from "./bed.ts";
import { SNAPSHOT_BYTES_MAX } from "./large-snapshots.ts";
import type { LimitCase } from "./loads.ts";
import { REQUEST_CASES } from "./request-cases.ts";
import { STATE_CASES } from "./state-only.ts";
import { TABLE_CASES } from "./table-cases.ts";

/** The order matters: the first tables take most of the memory, and the others what they are assured of. */
const ALL_TABLES = [
  ...["group-offsets", "partitions", "producers", "transactional-ids", "open-transactions"],
  ...["groups", "group-members", "cursors", "idempotency-keys", "users", "rules"],
];

/** The amounts are thousandths of each table's own limit. The last one is beyond all of them. */
function fillAllTables(): LimitCase {
  const tables = ALL_TABLES.map((name) => ({ ...(TABLE_CASES[name] as LimitCase), next: 0 }));
  return {
    limit: 1000,
    async prepare(bed) {
      for (const table of tables) await table.prepare?.(bed);
    },
    async reach(bed, _, to) {
      for (const table of tables) {
        const [from, next] = [table.next, Math.ceil((table.limit * to) / 1000)];
        table.next = next;
        await table.reach(bed, from, next);
      }
      await listEverything(bed);
      return Math.min(to, 1000);
    },
  };
}

/** The commands must fit beside a node, too. */
async function listEverything(bed: Bed): Promise<void> {
  for (const line of ["doctor", "topics list", "groups list", "transactions list", "access list"]) {
    const mebibytes = await bed.measureCommand(line);
    process.stderr.write(`  cairn ${line}: ${Math.round(mebibytes)} MiB of anonymous memory\n`);
  }
}

export const CLUSTER_CASES: Readonly<Record<string, LimitCase>> = {
  ...REQUEST_CASES,
  ...TABLE_CASES,
  "table-bytes": fillAllTables(),
};

export const LIMIT_CASES: Readonly<Record<string, { readonly limit: number }>> = {
  ...CLUSTER_CASES,
  ...STATE_CASES,
  "snapshot-bytes": { limit: SNAPSHOT_BYTES_MAX },
};
