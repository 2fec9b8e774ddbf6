// One of a broker's ports. Metadata names the addresses of the listener to which the client
// connected.

import { parseKafkaAddresses } from "../../../core/base/kafka-addresses.ts";

export interface Listener {
  /** Empty for the listener of `kafka-addr`. */
  readonly name: string;
  /** Whether it is the first of its broker. */
  readonly isFirst: boolean;
  /** Whether its clients may log in with a password. */
  readonly hasSasl: boolean;
  readonly hasTls?: boolean;
}

export const SOLE_LISTENER: Listener = { name: "", isFirst: true, hasSasl: true };

/**
 * Which of a member's addresses belongs to the listener. One without a name stands for the first
 * listener of the other members, so a cluster can move to names one member at a time.
 */
export function addressOn(listener: Listener, addresses: string | undefined): string | null {
  const all = parseKafkaAddresses(addresses);
  const [first] = all;
  const isUnnamed = listener.isFirst && (listener.name === "" || first?.name === "");
  const found = all.find(({ name }) => name === listener.name) ?? (isUnnamed ? first : undefined);
  return found?.address ?? null;
}
