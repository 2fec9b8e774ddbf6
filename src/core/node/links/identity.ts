// How a peer proves that it is the member it claims to be: by a certificate for its name, and a
// protocol that both ends speak.

import type { NodeId } from "../../base/ids.ts";
import { peerIdentity } from "../../entries/cluster-members.ts";
import { type Hello, PROTOCOL_MAX, PROTOCOL_MIN } from "../wire/wire.ts";

/** True when the certificate is for this member, or the transport has no certificates. */
export function isBound(identity: readonly string[] | null, name: NodeId): boolean {
  return identity === null || identity.includes(peerIdentity(name));
}

export function notBound(identity: readonly string[] | null, name: NodeId): string {
  return `the certificate of ${(identity ?? []).join(", ")} is not valid for ${peerIdentity(name)}`;
}

/** What is wrong with a hello; null if this release supports its protocol. */
export function greetingFault(hello: Hello): string | null {
  if (hello.protocolMin <= PROTOCOL_MAX && hello.protocolMax >= PROTOCOL_MIN) return null;
  const theirs = `${hello.protocolMin} to ${hello.protocolMax}`;
  return `peer protocol ${theirs} is not supported (this release: ${PROTOCOL_MIN} to ${PROTOCOL_MAX})`;
}
