// Where Kafka clients reach a member, as one text: `INSIDE://n1:9092,OUTSIDE://localhost:19092`.
// The listener of the setting `kafka-addr` has no name; it comes first, as a bare `host:port`.

/** A consumer that names this rack reads from any follower. No node may have it. */
export const ANY_RACK = "any";

export interface KafkaAddress {
  /** Empty for the listener of `kafka-addr`. */
  readonly name: string;
  /** host:port. */
  readonly address: string;
}

export function formatKafkaAddresses(addresses: readonly KafkaAddress[]): string {
  return addresses.map(({ name, address }) => (name ? `${name}://${address}` : address)).join();
}

export function parseKafkaAddresses(text = ""): KafkaAddress[] {
  if (text === "") return [];
  return text.split(",").map((item) => {
    const [address = "", name = ""] = item.split("://").reverse();
    return { name, address };
  });
}
