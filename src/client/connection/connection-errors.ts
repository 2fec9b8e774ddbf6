// Why a server could not be reached, and what to do about it. gRPC gives the cause only as text, in
// the failure of a call.

import { X509Certificate } from "node:crypto";
import { connect } from "node:tls";

import { splitHostPort } from "../../core/base/address.ts";
import { authorityOf, signerOf } from "../../core/base/authority-names.ts";
import { certificatePem, commonNameIn } from "./pem-certificates.ts";

export const OTHER_AUTHORITY =
  "its certificate is of another authority than ours: is this the cluster's ca.pem?";

export const CLOSED =
  "it closed the connection: is our certificate of its authority and not revoked, and is its clock right? Its log says why";
export const CLOSED_WITH_PASSWORD =
  "it closed the connection: does it have the setting password-login? Its log says why";
export const CLOSED_WITHOUT_TLS =
  "it closed the connection: it may want TLS, which we do not use. Connect with certificates (--certs-dir) instead of --plaintext";

/** The first match counts, because a refused certificate also breaks the connection. */
const REASONS: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, "connection refused: is it running?"],
  [/ENOTFOUND|EAI_AGAIN|Name resolution failed/, "no such host"],
  [/self-signed certificate|unable to (?:verify|get)|UNABLE_TO/, OTHER_AUTHORITY],
  [
    /certificate has expired|CERT_HAS_EXPIRED/,
    "its certificate has expired: renew it with `cairn init --renew`, or `cairn certs node NAME --renew`",
  ],
  [
    /certificate is revoked/,
    "its certificate is revoked in our ca.pem: renew it, and install the new one",
  ],
  [/certificate is not yet valid/, "its certificate is not valid yet: is the clock right?"],
  [
    /SSL routines|wrong version number|no application protocol/,
    "it does not speak gRPC over TLS there: is this its --rpc-port? For a node without TLS, use --plaintext, or give no credentials",
  ],
  [/ECONNRESET|socket hang up|socket disconnected|Failed to connect/, CLOSED],
];

/** Node's error about a certificate for other host names. */
const OTHER_NAMES =
  /altnames: (?:Host|IP): (.+?)\.? is not (?:in the cert's \w+|cert's CN): (.*?)(?:\. Resolution|$)/s;

/** `details` are those of a call that failed without a connection. */
export function reasonOf(details: string): string {
  const names = OTHER_NAMES.exec(details);
  if (names !== null) {
    return `its certificate is not for ${names[1]} but for ${names[2]}: use such an address`;
  }
  const reason = REASONS.find(([pattern]) => pattern.test(details));
  if (reason !== undefined) return reason[1];
  const last = /Last error: (.+?)\.? Resolution note/s.exec(details)?.[1] ?? "";
  return last === "" ? "no connection" : `no connection: ${last.replace(/\s+/g, " ")}`;
}

const COMPARE_TIMEOUT_MS = 2000;

type Pem = string | Uint8Array;
type Pems = { readonly ca: Pem; readonly cert?: Pem; readonly key?: Pem };

/**
 * Names the authority of the server's certificate and ours, each with its key; empty when the
 * server does not show its certificate. Connects without trusting the server, and sends it nothing.
 */
export function compareAuthorities(address: string, { ca, cert, key }: Pems): Promise<string> {
  const place = splitHostPort(address, 0);
  if (place === null) return Promise.resolve("");
  const pems = {
    ca: certificatePem(ca),
    cert: cert && Buffer.from(cert),
    key: key && Buffer.from(key),
  };
  const ours = describeAuthority(pems.ca);
  return new Promise((resolve) => {
    const options = { ...place, ...pems, servername: "", ALPNProtocols: ["h2"] };
    const socket = connect({ ...options, rejectUnauthorized: false, timeout: COMPARE_TIMEOUT_MS });
    const end = (found: string) => {
      socket.destroy();
      resolve(found);
    };
    socket.once("secureConnect", () => {
      const { issuer, raw } = socket.getPeerCertificate();
      const theirs = signerOf(String(issuer.CN), { raw });
      end(` (it is of ${theirs}, ours is ${ours})`);
    });
    socket.once("timeout", () => end(""));
    socket.once("error", () => end(""));
    socket.once("close", () => end(""));
  });
}

/** The first authority of a PEM text. */
function describeAuthority(ca: string): string {
  const certificate = new X509Certificate(ca);
  return authorityOf(commonNameIn(certificate.subject) ?? "unnamed", certificate);
}
