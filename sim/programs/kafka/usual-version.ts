// The version in which tests and simulated clients send a request unless they choose one.

import { Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api } from "../../../src/api/kafka/protocol/schema.ts";
import { AddPartitionsToTxn } from "../../../src/api/kafka/protocol/transaction-apis.ts";

/** The latest, but for Fetch the last one with names, and for AddPartitionsToTxn that of producers. */
export function usualVersionOf(api: Api): number {
  if (api === Fetch) return 12;
  return api === AddPartitionsToTxn ? 3 : api.versions[1];
}
