// Translates the listeners of a Kafka container. It never opens the controller's, and stops at one that
// would have asked for a password or a certificate.

import { bracketed } from "../config/member-names.ts";
import type { Translation } from "./translation.ts";
import { advertisesHostName, controllersIn, itemsOf, SETUPS_PAGE } from "./variables.ts";

interface Listener {
  readonly name: string;
  /** Empty for all addresses, or for the host name. IPv6 has its brackets. */
  readonly host: string;
  readonly port: string;
}

interface Listeners {
  readonly bound: readonly Listener[];
  readonly advertised: readonly Listener[];
}

const [BOUND, ADVERTISED] = ["LISTENERS", "ADVERTISED_LISTENERS"];
const PROTOCOLS = "LISTENER_SECURITY_PROTOCOL_MAP";
/** The name of a listener that no variable names. */
const ADDED = "DEFAULT_PORT";
/** Java binds localhost to IPv4, whereas the resolver may prefer IPv6. Its 0.0.0.0 includes IPv6. */
const AS_IN_JAVA = new Map([
  ["localhost", "127.0.0.1"],
  ["0.0.0.0", ""],
]);

export function translateListeners(translation: Translation, environment: NodeJS.ProcessEnv): void {
  const controllers = controllersIn(environment);
  const stopCount = translation.stops.length;
  translation.read("CONTROLLER_LISTENER_NAMES");
  const listed = { bound: parse(translation, BOUND), advertised: parse(translation, ADVERTISED) };
  const isForClients = ({ name }: Listener): boolean => !controllers.includes(name);
  if (listed.bound.length > 0 && !listed.bound.some(isForClients))
    translation.stop(BOUND, "has only the controller's listener; add one for clients");
  for (const { name, port } of listed.bound.filter((listener) => !isForClients(listener)))
    translation.notes.push(`port ${port} stays closed: Cairn needs no listener ${name}`);
  const { bound, advertised } = completed(translation, environment, {
    bound: listed.bound.filter(isForClients),
    advertised: listed.advertised.filter(isForClients),
  });
  checkProtocols(translation, bound);
  if (translation.stops.length > stopCount) return;

  const origin = translation.originOf(BOUND, ADVERTISED, "PORT");
  const local = bound.map((each) => ({ ...each, host: AS_IN_JAVA.get(each.host) ?? each.host }));
  translation.set("kafka-listeners", format(local), origin);
  const named = bound.filter(({ name, host }) => host === "localhost" && !has(advertised, name));
  const reached = [...advertised, ...named];
  const reachedOrigin = translation.originOf(ADVERTISED, "ADVERTISED_HOST_NAME", BOUND);
  if (reached.length > 0)
    translation.set("kafka-advertised-listeners", format(reached), reachedOrigin);
  const protocols = bound.map(({ name }) => `${name}:PLAINTEXT`).join();
  const setting = "kafka-listener-security-protocol-map";
  translation.set(setting, protocols, translation.originOf(PROTOCOLS));
}

function parse(translation: Translation, key: string): Listener[] {
  return itemsOf(translation.read(key)).flatMap((item) => {
    const [, name, host = "", port = ""] =
      /^([\w-]+):\/\/([\w.-]*|\[[\da-f:.]+\]):(\d+)$/i.exec(item) ?? [];
    if (name !== undefined) return { name: name.toUpperCase(), host, port };
    translation.stop(key, `expected NAME://host:port, got ${item}`);
    return [];
  });
}

/** Adds what the old images assume if a list is missing. */
function completed(
  translation: Translation,
  environment: NodeJS.ProcessEnv,
  { bound, advertised }: Listeners,
): Listeners {
  const port = translation.read("PORT") ?? "9092";
  const [oldHost, oldPort] = ["ADVERTISED_HOST_NAME", "ADVERTISED_PORT"].map((key) =>
    translation.read(key),
  );
  const [only] = advertised;
  if (bound.length === 0 && only !== undefined) {
    // Confluent's and Apache's images listen on the advertised ports, the others on 9092. Do both.
    const derived = advertised.map((listener) => ({ ...listener, host: "" }));
    const isAmbiguous = advertised.length === 1 && only.name === "PLAINTEXT" && only.port !== port;
    if (!isAmbiguous) return { bound: derived, advertised };
    return {
      bound: [...derived, { name: ADDED, host: "", port }],
      advertised: [only, { ...only, name: ADDED }],
    };
  }
  if (only !== undefined) return { bound, advertised };
  const [first = { name: "PLAINTEXT", host: "", port }] = bound;
  // Without listeners Apache's image advertises localhost, and the others advertise the host name.
  const isApache = bound.length === 0 && !advertisesHostName(environment);
  const host = oldHost === undefined ? (isApache ? "localhost" : null) : bracketed(oldHost);
  const isAdvertised = host !== null || oldPort !== undefined;
  return {
    bound: bound.length === 0 ? [first] : bound,
    advertised: isAdvertised ? [{ ...first, host: host ?? "", port: oldPort ?? first.port }] : [],
  };
}

function checkProtocols(translation: Translation, bound: readonly Listener[]): void {
  const pairs = itemsOf(translation.read(PROTOCOLS)?.toUpperCase()).map((item) => {
    const [name = "", protocol = ""] = item.split(":").map((part) => part.trim());
    return [name, protocol] as const;
  });
  const protocols = new Map([[ADDED, "PLAINTEXT"], ...pairs]);
  for (const { name } of bound) {
    const protocol = protocols.get(name) ?? name;
    if (protocol === "PLAINTEXT") continue;
    const origin = translation.originOf(
      ...(protocols.has(name) ? [PROTOCOLS] : [BOUND, ADVERTISED]),
    );
    const why = /^(SSL|SASL_SSL|SASL_PLAINTEXT)$/.test(protocol)
      ? `the listener ${name} uses ${protocol}, and kafka-start has no security; see ${SETUPS_PAGE}`
      : `the listener ${name} has no known protocol; add ${name}:PLAINTEXT to KAFKA_${PROTOCOLS}`;
    translation.stops.push(`${origin}: ${why}`);
  }
}

function has(listeners: readonly Listener[], wanted: string): boolean {
  return listeners.some(({ name }) => name === wanted);
}

function format(listeners: readonly Listener[]): string {
  return listeners.map(({ name, host, port }) => `${name}://${host}:${port}`).join();
}
