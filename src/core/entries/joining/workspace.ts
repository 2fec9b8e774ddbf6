// The memory in which batches are joined. Input and output share one array, because `copyWithin` then
// copies a value without a view of it. Each use begins and ends within one call, so nothing is kept here.
//
//   | input | rows of Cairn's format | Kafka's records, or Cairn's values |
//   0       ROWS_AT                  OUTPUT_AT

import { viewOf } from "../../base/encoding/bytes.ts";

/** The most input for one batch. It stays in the processor's cache. */
export const INPUT_BYTES_MAX: number = 128 * 1024;
/** An empty record or header grows by less than this factor. Pages that stay untouched cost nothing. */
const GROWTH_MAX = 6;

export const ROWS_AT: number = INPUT_BYTES_MAX + 8;
export const OUTPUT_AT: number = ROWS_AT + GROWTH_MAX * INPUT_BYTES_MAX;
export const WORKSPACE: Uint8Array = new Uint8Array(OUTPUT_AT + GROWTH_MAX * INPUT_BYTES_MAX);
export const WORKSPACE_VIEW: DataView = viewOf(WORKSPACE);
