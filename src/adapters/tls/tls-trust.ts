// Says why the other end of a TLS connection is not trusted, and names both authorities if they
// differ. TLS sockets here accept every certificate at first and call this before they read
// anything: if Node rejected the connection, the certificate would be lost and could not be logged.

import type { PeerCertificate, TLSSocket } from "node:tls";
import { commonNameIn, readCertificates } from "../../client/connection/pem-certificates.ts";
import { readRevoked } from "../../client/connection/revocations.ts";
import { authorityOf, signerOf } from "../../core/base/authority-names.ts";

/** OpenSSL's errors for a certificate of an unknown authority. */
const OTHER_AUTHORITY: ReadonlySet<string> = new Set([
  "UNABLE_TO_GET_ISSUER_CERT",
  "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
  "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
  "SELF_SIGNED_CERT_IN_CHAIN",
  "DEPTH_ZERO_SELF_SIGNED_CERT",
  "CERT_SIGNATURE_FAILURE",
]);
const REMEDY =
  "a cluster needs one authority: create the new machine's certificate where the cluster's ca-key.pem is, " +
  "and copy it to that machine with that ca.pem; `cairn certs init` is only for a new cluster";

/**
 * The trust store of a port: it accepts certificates that the CAs in a PEM text have signed, unless
 * they are revoked.
 */
export class TlsTrust {
  #ca: Buffer | string;
  #revoked: ReadonlySet<string>;
  /** One revocation check for each open connection. `replace` runs them. */
  readonly #checks = new Set<() => void>();

  constructor(ca: Buffer | string) {
    this.#ca = ca;
    this.#revoked = readRevoked(ca);
  }

  /**
   * Replaces the CAs, and closes connections whose certificate is now revoked. Throws, and changes
   * nothing, if the revocation list is malformed.
   */
  replace(ca: Buffer | string): void {
    this.#revoked = readRevoked(ca);
    this.#ca = ca;
    for (const check of [...this.#checks]) check();
  }

  /** Null if the other end has a valid certificate, else the reason. */
  whyUntrusted(socket: TLSSocket): string | null {
    const certificate = socket.getPeerCertificate();
    return whyUnverified(socket, certificate, this.#ca) ?? this.#whyRevoked(certificate);
  }

  /** Calls `end` if the certificate of this connection is revoked while it is open. */
  watch(socket: TLSSocket, end: (why: string) => void): void {
    const certificate = socket.getPeerCertificate();
    const check = (): void => {
      const why = this.#whyRevoked(certificate);
      if (why !== null) end(why);
    };
    this.#checks.add(check);
    socket.once("close", () => this.#checks.delete(check));
  }

  #whyRevoked({ serialNumber, subject }: PeerCertificate): string | null {
    if (!this.#revoked.has(serialNumber)) return null;
    return `its certificate is revoked: ${subject?.CN ?? "unnamed"}, serial ${serialNumber}`;
  }
}

function whyUnverified(
  socket: TLSSocket,
  { issuer, raw }: PeerCertificate,
  ca: Buffer | string,
): string | null {
  // This check comes first: Node calls a resumed TLS 1.3 session without a certificate authorized.
  if (raw === undefined) return "it has no certificate";
  if (socket.authorized) return null;
  // A code such as CERT_HAS_EXPIRED, despite the types.
  const verdict = String(socket.authorizationError ?? "not authorized");
  if (!OTHER_AUTHORITY.has(verdict)) return explainVerdict(verdict);
  const theirs = signerOf(String(issuer.CN ?? "another authority"), { raw });
  return `${verdict}: its certificate is from ${theirs}, this end trusts ${describeAuthorities(ca)}; ${REMEDY}`;
}

/** Adds a remedy to a verdict that a wrong clock may have caused. */
export function explainVerdict(verdict: string): string {
  if (verdict !== "CERT_NOT_YET_VALID" && verdict !== "CERT_HAS_EXPIRED") return verdict;
  const check = `${verdict}: check the certificate's dates, and this machine's clock`;
  if (verdict === "CERT_NOT_YET_VALID") return check;
  return `${check}; \`cairn init --renew\` renews those of the nodes and of root, \`cairn certs client NAME --renew\` another client's`;
}

function describeAuthorities(ca: Buffer | string): string {
  const names = readCertificates(ca).map((certificate) =>
    authorityOf(commonNameIn(certificate.subject) ?? "unnamed", certificate),
  );
  return names.join(" and ");
}
