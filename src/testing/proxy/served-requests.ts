// Tells which requests a node would hang up on. The client sees only a closed connection, and many
// carry on without what they had asked for.

import { HANDLERS } from "../../api/kafka/broker/handlers.ts";
import {
  ApiVersions,
  SaslAuthenticate,
  SaslHandshake,
} from "../../api/kafka/protocol/cluster-apis.ts";
import type { Api } from "../../api/kafka/protocol/schema.ts";

const SERVED = new Map<number, Api>(
  [...HANDLERS.map(({ api }) => api), SaslHandshake, SaslAuthenticate].map((api) => [api.key, api]),
);

/** Describes a request that is not served. Returns null for any other. */
export function describeUnserved(key: number, version: number): string | null {
  // Any version of this one gets an answer, from which the client learns the others.
  if (key === ApiVersions.key) return null;
  const api = SERVED.get(key);
  if (api === undefined) return `version ${version} of API ${key}, which Cairn does not serve`;
  const [first, last] = api.versions;
  if (version >= first && version <= last) return null;
  return `${api.name} ${version}, but Cairn serves only versions ${first} to ${last}, as Kafka 4.0 does`;
}
