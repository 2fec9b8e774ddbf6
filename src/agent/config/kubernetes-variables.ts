// Kubernetes sets variables in every pod for each Service of its namespace. With a Service called
// `cairn` or `cairn-rpc`, their names look like Cairn's settings. They are recognised by name and
// value together, so that a mistyped setting is still reported.

import { isIP } from "node:net";

const PROTOCOL = "(?:tcp|udp|sctp)";
const PORT = /^\d{1,5}$/;

/** How the names end, and what their values look like. */
const FAMILY: readonly (readonly [name: RegExp, isValue: (value: string) => boolean])[] = [
  [/_SERVICE_HOST$/, isAddress],
  [/_SERVICE_PORT(?:_[A-Z0-9_]+)?$/, (value) => PORT.test(value)],
  [/_PORT$/, isUrl],
  [/_PORT_\d{1,5}_(?:TCP|UDP|SCTP)$/, isUrl],
  [/_PORT_\d{1,5}_(?:TCP|UDP|SCTP)_PROTO$/, (value) => new RegExp(`^${PROTOCOL}$`).test(value)],
  [/_PORT_\d{1,5}_(?:TCP|UDP|SCTP)_PORT$/, (value) => PORT.test(value)],
  [/_PORT_\d{1,5}_(?:TCP|UDP|SCTP)_ADDR$/, isAddress],
];

/** Whether a variable describes a Service and is not a setting. */
export function isKubernetesVariable(name: string, value: string): boolean {
  return FAMILY.some(([end, isValue]) => end.test(name) && isValue(value));
}

function isAddress(value: string): boolean {
  return isIP(value) !== 0;
}

/** tcp://10.96.0.12:8400, or tcp://[fd00::12]:8400. */
function isUrl(value: string): boolean {
  const match = new RegExp(`^${PROTOCOL}://(?:\\[([^\\]]+)\\]|([^:]+)):\\d{1,5}$`).exec(value);
  return match !== null && isAddress(match[1] ?? match[2] ?? "");
}
