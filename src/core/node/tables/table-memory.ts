// Keeps the tables of the state within the memory of the smallest voter. The leader first evicts
// spare idempotency keys, idle producers and transactional ids, and then refuses new rows. Nothing else
// is removed for lack of memory, and applying an entry never depends on it. So members with different
// memory have the same state, and tables that are already too large stay as they are.

import type { Fault } from "../../base/faults.ts";
import { limitReached, PRODUCERS_FULL } from "../../base/faults.ts";
import type { Instant } from "../../base/ids.ts";
import { ROW_BYTES } from "../../state/row-bytes.ts";
import type { State } from "../../state/state.ts";
import { type Growth, weighTable, weighTables } from "../../state/table-bytes.ts";
import type { Replica } from "../replica.ts";
import type { ExpiryDuty } from "./expiry.ts";

/**
 * The share of the limit that each table may use even if the others have used it up, so that no table
 * starves the rest. Producers get the most, because appends need them.
 */
const ASSURED_SHARE = { producers: 1 / 8, other: 1 / 32 };
/** The most rounds of eviction for one entry. Each frees little, so a large entry may need several. */
const ROOM_TRIES = 8;

export class TableMemory {
  readonly #replica: Pick<Replica, "state">;
  readonly #expiry: Pick<ExpiryDuty, "freeBytes">;
  readonly #bytesMax: () => number;

  constructor(
    replica: Pick<Replica, "state">,
    expiry: Pick<ExpiryDuty, "freeBytes">,
    bytesMax: () => number,
  ) {
    this.#replica = replica;
    this.#expiry = expiry;
    this.#bytesMax = bytesMax;
  }

  /** Frees space for new rows. Returns why there is none; null if there is. */
  reserve(now: Instant, growth: Growth | null): Fault | null {
    if (growth === null || this.#isAssured(growth)) return null;
    let lacking = this.#findLack(growth);
    for (let left = ROOM_TRIES; left > 0 && lacking > 0; left--) {
      if (!this.#expiry.freeBytes(now, lacking, growth.table === "producers")) break;
      lacking = this.#findLack(growth);
    }
    return lacking > 0 ? describeLack(this.#replica.state, growth, lacking) : null;
  }

  #findLack({ bytes }: Growth): number {
    return weighTables(this.#replica.state) + bytes - this.#bytesMax();
  }

  #isAssured({ table, bytes }: Growth): boolean {
    const share = ASSURED_SHARE[table === "producers" ? table : "other"];
    return weighTable(this.#replica.state, table) + bytes <= share * this.#bytesMax();
  }
}

/**
 * Builds the fault for a lack of memory. It reuses that of the table's own limit, which older clients
 * and members know.
 */
function describeLack({ topics }: State, { table, bytes }: Growth, lackingBytes: number): Fault {
  switch (table) {
    case "producers":
      return { ...PRODUCERS_FULL, lackingBytes };
    case "groups":
    case "group-offsets":
      return { ...limitReached(table), lackingBytes };
    case "partitions": {
      const count = (part: number) =>
        topics.partitionCount + Math.floor(part / ROW_BYTES.partition);
      const partitions = Math.max(topics.partitionCount + 1, count(bytes - ROW_BYTES.topic));
      const partitionsMax = Math.min(partitions - 1, count(Math.max(0, bytes - lackingBytes)));
      return { code: "too-many-partitions", partitions, partitionsMax, lackingBytes };
    }
    default:
      return { code: "overloaded", what: table, retryAfterMs: 1000, lackingBytes };
  }
}
