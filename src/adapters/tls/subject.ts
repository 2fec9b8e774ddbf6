// The subject of a call, to which the access rules apply, from the certificate of a verified
// connection.

import type { PeerCertificate } from "node:tls";

/**
 * Some authorities identify clients by a URI, as SPIFFE does: `URI:spiffe://example.org/orders`.
 */
const ONLY_URI = /^URI:([^\s,"]+)$/;

/** Caches the subject. There is one certificate object per connection. */
const known = new WeakMap<object, string | null>();

/**
 * The common name if there is exactly one. Without a common name, the URI of a subjectAltName that
 * holds nothing else. Otherwise null: a certificate with several names has no subject.
 */
export function subjectOf(certificate: PeerCertificate | undefined): string | null {
  if (certificate === undefined) return null;
  const before = known.get(certificate);
  if (before !== undefined) return before;
  const subject = readSubject(certificate);
  known.set(certificate, subject);
  return subject;
}

function readSubject({ subject, subjectaltname }: PeerCertificate): string | null {
  // Several common names come as an array, despite the types.
  const name: unknown = subject?.CN;
  if (typeof name === "string" && name !== "") return name;
  if (name !== undefined) return null;
  return ONLY_URI.exec(subjectaltname ?? "")?.[1] ?? null;
}
