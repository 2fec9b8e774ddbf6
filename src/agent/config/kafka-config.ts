// The listeners for Kafka clients, from their settings. `kafka-listeners` gives listeners with
// names, and `kafka-addr` one without a name.

import { hostname } from "node:os";
import { formatKafkaAddresses } from "../../core/base/kafka-addresses.ts";
import type { GivenSettings } from "./given-settings.ts";
import {
  type ListenAddress,
  PROTOCOL_NAMES,
  PROTOCOLS,
  protocolNamed,
  type Security,
} from "./kafka-listeners.ts";
import { bracketed, isLoopback, isUnspecified, splitAddress } from "./member-names.ts";
import type { SettingName } from "./settings.ts";

export interface KafkaConfig {
  readonly listeners: readonly ListenerConfig[];
  /** All advertised addresses, in the form of base/kafka-addresses.ts. */
  readonly advertised: string;
  /** The listeners that stay closed, because Kafka serves no client on them either. */
  readonly controllers: readonly string[];
}

export interface ListenerConfig extends ListenAddress, Security {
  /** Empty for the listener of `kafka-addr`. */
  readonly name: string;
  /** host:port. */
  readonly advertised: string;
}

const ADDRESS_BYTES_MAX = 255;

const LISTENERS = "kafka-listeners";
const ADVERTISED = "kafka-advertised-listeners";
const PROTOCOL_MAP = "kafka-listener-security-protocol-map";

/** What the listeners need to know of their node. */
interface Node {
  /** Where other members reach it. */
  readonly host: string;
  readonly hasTls: boolean;
  readonly hasUsers: boolean;
}

/** The settings that belong to one kind of listener. */
const NEEDS: Readonly<Record<string, readonly SettingName[]>> = {
  "kafka-advertised-addr": ["kafka-addr"],
  "kafka-plaintext": ["kafka-addr"],
  [ADVERTISED]: [LISTENERS],
  [PROTOCOL_MAP]: [LISTENERS],
};

/** Null if the node has no listener. `ownAddress` is where other members reach it. */
export function buildKafka(
  settings: GivenSettings,
  ownAddress: string,
  hasTls: boolean,
  controllerNames: readonly string[],
): KafkaConfig | null {
  const isGiven = (key: SettingName): boolean => settings.has(key);
  const { passwordLogin } = settings.values;
  for (const key of settings.names) {
    if (key === "kafka-users-file" && passwordLogin) continue;
    const needed = NEEDS[key] ?? ["kafka-addr", LISTENERS];
    if (key.startsWith("kafka-") && !needed.some(isGiven))
      settings.refuse(key, `needs ${needed.join(" or ")}`);
  }
  if (!isGiven("kafka-addr") && !isGiven(LISTENERS)) return null;
  const host = splitAddress(ownAddress)?.host ?? "0.0.0.0";
  const node = { host, hasTls, hasUsers: settings.values.kafkaUsersFile !== null };
  const controllers = [...(settings.values.kafkaListeners?.keys() ?? [])].filter((name) =>
    controllerNames.includes(name),
  );
  const listeners = [
    ...unnamedListener(settings, node),
    ...namedListeners(settings, node, controllers),
  ];
  if (
    node.hasUsers &&
    !passwordLogin &&
    listeners.length > 0 &&
    !listeners.some(({ hasSasl }) => hasSasl)
  )
    settings.refuse(
      "kafka-users-file",
      "needs a listener with SASL_SSL or SASL_PLAINTEXT, or password-login",
    );
  return {
    listeners,
    controllers,
    advertised: formatKafkaAddresses(
      listeners.map(({ name, advertised }) => ({ name, address: advertised })),
    ),
  };
}

/** With TLS it takes certificates and passwords alike. Without TLS or users, all are root. */
function unnamedListener(settings: GivenSettings, node: Node): ListenerConfig[] {
  const listen = settings.values.kafkaAddr;
  if (listen === null) return [];
  const reached = settings.values.kafkaAdvertisedAddr ?? {
    ...listen,
    host: isUnspecified(listen.host) ? node.host : listen.host,
  };
  const advertised = addressOf(reached, "kafka-advertised-addr", settings);
  const { kafkaPlaintext, allowEveryone } = settings.values;
  const hasTls = !(kafkaPlaintext ?? !node.hasTls);
  if (hasTls && !node.hasTls) settings.refuse("kafka-plaintext", "is off, so set certs-dir");
  if (!hasTls && !isLoopback(listen.host)) {
    const instead = `${LISTENERS} PLAINTEXT://${bracketed(listen.host)}:${listen.port}`;
    const remedy = `give the node certificates and turn plaintext off, or use ${instead} instead`;
    settings.refuse("kafka-addr", `any address but loopback needs TLS: ${remedy}`);
  } else if (!hasTls && !node.hasUsers && !kafkaPlaintext && !allowEveryone) {
    const remedy = "set certs-dir or kafka-users-file, or accept that with kafka-plaintext";
    settings.refuse("kafka-addr", `every local process would be root: ${remedy}`);
  }
  const subject = hasTls || node.hasUsers ? null : "root";
  const hasSasl = node.hasUsers || (hasTls && settings.values.passwordLogin);
  const security = { hasTls, hasSasl, trustsCertificate: hasTls, subject };
  return [{ name: "", ...listen, advertised, ...security }];
}

function namedListeners(
  settings: GivenSettings,
  node: Node,
  closed: readonly string[],
): ListenerConfig[] {
  const { kafkaListeners: places, kafkaAdvertisedListeners: reached } = settings.values;
  const protocols = settings.values.kafkaListenerSecurityProtocolMap;
  if (places === null) return [];
  for (const name of reached?.keys() ?? [])
    if (!places.has(name)) settings.refuse(ADVERTISED, `${name} is not one of ${LISTENERS}`);
  // A single node often has no address but loopback. Kafka takes the host name, too.
  const ownHost = isLoopback(node.host) || isUnspecified(node.host) ? hostname() : node.host;
  return [...places].flatMap(([name, { host, port }]) => {
    if (closed.includes(name)) return [];
    const protocol = protocols?.get(name) ?? protocolNamed(name);
    if (protocol === undefined) {
      const remedy = `add ${name}:PROTOCOL, with one of ${PROTOCOL_NAMES.join(", ")}`;
      settings.refuse(PROTOCOL_MAP, `the listener ${name} has no protocol: ${remedy}`);
      return [];
    }
    const security = PROTOCOLS[protocol];
    if (security.hasTls && !node.hasTls)
      settings.refuse(LISTENERS, `${name} uses ${protocol}, so set certs-dir`);
    const place = reached?.get(name) ?? { host: isUnspecified(host) ? "" : host, port };
    const advertised = addressOf({ ...place, host: place.host || ownHost }, ADVERTISED, settings);
    return [{ name, host, port, advertised, ...security }];
  });
}

/** Refuses the setting `key` if clients cannot use the address. */
function addressOf(
  { host, port }: ListenAddress,
  key: SettingName,
  settings: GivenSettings,
): string {
  const address = `${bracketed(host)}:${port}`;
  if (isUnspecified(host) || Buffer.byteLength(address) > ADDRESS_BYTES_MAX)
    settings.refuse(key, `clients cannot connect to ${host}: give an address of this node`);
  return address;
}

/** As Kafka's configuration shows them. A listener without a name is called after its protocol. */
export function describeListeners(listeners: readonly ListenerConfig[]): Record<string, string> {
  const named = listeners.map((listener) => {
    const protocol = `${listener.hasSasl ? "SASL_" : ""}${listener.hasTls ? "SSL" : "PLAINTEXT"}`;
    return { ...listener, name: listener.name || protocol, protocol };
  });
  return {
    listeners: named.map(({ name, host, port }) => `${name}://${bracketed(host)}:${port}`).join(),
    "advertised.listeners": named.map(({ name, advertised }) => `${name}://${advertised}`).join(),
    "listener.security.protocol.map": named
      .map(({ name, protocol }) => `${name}:${protocol}`)
      .join(),
  };
}
