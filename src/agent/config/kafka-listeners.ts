// Lists of Kafka listeners and their protocols, written as in Kafka's own configuration.

import { splitAddress } from "./member-names.ts";
import { type Parser, ValueRefusal } from "./setting-values.ts";

export interface ListenAddress {
  /** Empty to listen on all addresses, of IPv4 and IPv6. */
  readonly host: string;
  readonly port: number;
}

export interface Security {
  readonly hasTls: boolean;
  readonly hasSasl: boolean;
  /** Whether a certificate says who the client is. */
  readonly trustsCertificate: boolean;
  /** The subject of a client that shows nothing. Null if it must authenticate. */
  readonly subject: string | null;
}

/** The subject of clients that need not say who they are. */
export const ANONYMOUS = "anonymous";

export const PROTOCOLS = {
  PLAINTEXT: { hasTls: false, hasSasl: false, trustsCertificate: false, subject: ANONYMOUS },
  SASL_PLAINTEXT: { hasTls: false, hasSasl: true, trustsCertificate: false, subject: null },
  SSL: { hasTls: true, hasSasl: false, trustsCertificate: true, subject: null },
  SASL_SSL: { hasTls: true, hasSasl: true, trustsCertificate: false, subject: null },
} as const satisfies Readonly<Record<string, Security>>;

type Protocol = keyof typeof PROTOCOLS;

export const PROTOCOL_NAMES = Object.keys(PROTOCOLS) as Protocol[];
export const protocolNamed = (name: string): Protocol | undefined =>
  PROTOCOL_NAMES.find((known) => known === name.toUpperCase());

/** Each hello between members carries the addresses. */
const LISTENERS_MAX = 16;

/** Takes a map, or a text with commas or a list whose items have a name, `separator` and a value. */
function byName<Value>(
  separator: string,
  rule: string,
  parse: (text: string) => Value | undefined,
): Parser<ReadonlyMap<string, Value>> {
  const pattern = new RegExp(`^([\\w-]{1,64})\\s*${separator}\\s*(\\S+)$`);
  return (value) => {
    let items = typeof value === "string" ? value.split(",") : value;
    if (typeof items === "object" && items !== null && !Array.isArray(items))
      items = Object.entries(items).map((pair) => pair.join(separator));
    if (!Array.isArray(items) || items.length === 0) return new ValueRefusal(rule);
    if (items.length > LISTENERS_MAX)
      return new ValueRefusal(`expected at most ${LISTENERS_MAX} listeners`);
    const found = new Map<string, Value>();
    for (const item of items) {
      if (/\$[{(\w]/.test(String(item)))
        return new ValueRefusal(
          "Cairn does not expand variables: write the host itself, or let the shell expand it in a flag",
        );
      const [, typed = "", text = ""] = pattern.exec(String(item).trim()) ?? [];
      const [name, parsed] = [typed.toUpperCase(), parse(text)];
      if (parsed === undefined) return new ValueRefusal(rule);
      if (found.has(name)) return new ValueRefusal(`the listener ${name} is listed twice`);
      found.set(name, parsed);
    }
    return found;
  };
}

/** A host may be left out; it is empty then. */
export const listenerList: Parser<ReadonlyMap<string, ListenAddress>> = byName(
  "://",
  "expected NAME://host:port,... with ports from 1 to 65535",
  (text) => {
    const hasHost = !/^:\d+$/.test(text);
    const place = splitAddress(hasHost ? text : `none${text}`);
    return place === null ? undefined : { ...place, host: hasHost ? place.host : "" };
  },
);

export const protocolMap: Parser<ReadonlyMap<string, Protocol>> = byName(
  ":",
  `expected NAME:PROTOCOL,... with the protocols ${PROTOCOL_NAMES.join(", ")}`,
  protocolNamed,
);
