// Reads PEM files and finds their problems before a handshake does: a missing file, a text that is
// not PEM, a key that does not match, an expired certificate, or one that is not a member's.

import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import {
  DAMAGED,
  findPemParts,
  readCertificates,
  writeCertificates,
} from "../../client/connection/pem-certificates.ts";
import { readRevoked, writeRevoked } from "../../client/connection/revocations.ts";
import { peerIdentity } from "../../core/entries/cluster-members.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { readBytes } from "../../terminal/text-file.ts";
import type { TlsFiles } from "../config/config.ts";
import { howToRenew } from "./certificate-expiry.ts";

/** The parsed contents of three PEM files that belong together, written again as PEM. */
export interface TlsPems {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

type Part = keyof TlsFiles;

/** The setting that names a file, for errors: ("key") => "server-tls-key-file". */
export type NameOfPart = (part: Part) => string;

/** Reads and checks the three files. Throws a CommandError that names the setting and the file. */
export function readTlsFiles(files: TlsFiles, nameOf: NameOfPart, now = Date.now()): TlsPems {
  const refuse = (part: Part, what: string): never => {
    throw new CommandError(`${nameOf(part)}: ${files[part]}: ${what}`, EXIT.usage);
  };
  const parsed = <Content>(part: Part, parse: (bytes: Buffer) => Content): Content => {
    const bytes = readBytes(files[part], nameOf(part));
    try {
      return parse(bytes);
    } catch (error) {
      return refuse(part, describeError(error));
    }
  };
  const shown = parsed("cert", readCertificates);
  const ca = parsed("ca", (bytes) => {
    const revoked = [...readRevoked(bytes)].map((serial) => writeRevoked(serial));
    return writeCertificates(readAuthorities(bytes)) + revoked.join("");
  });
  const key = parsed("key", readKey);
  // TLS needs the certificate of the key first, and people append theirs to the authority's.
  const own = shown.find((each) => each.checkPrivateKey(key));
  if (own === undefined) return refuse("key", `does not belong to ${files.cert}`);
  if (Date.parse(own.validTo) <= now) {
    const clock = `this machine's clock says ${new Date(now).toISOString()}`;
    refuse("cert", `expired on ${own.validTo}; ${clock}; if that is right, ${howToRenew(own)}`);
  }
  const pems = {
    cert: Buffer.from(writeCertificates([own, ...shown.filter((each) => each !== own)])),
    key: Buffer.from(key.export({ type: "pkcs8", format: "pem" })),
    ca: Buffer.from(ca),
  };
  try {
    createSecureContext(pems);
  } catch (error) {
    refuse("cert", `TLS cannot use it: ${describeError(error)}`);
  }
  return pems;
}

/** For a client without a certificate. Throws a CommandError that begins with `setting`. */
export function readAuthorityFile(file: string, setting: string): string {
  const bytes = readBytes(file, setting);
  try {
    return writeCertificates(readAuthorities(bytes));
  } catch (error) {
    throw new CommandError(`${setting}: ${file}: ${describeError(error)}`, EXIT.usage);
  }
}

/** True if both hold the same bytes. */
export function samePems(a: TlsPems, b: TlsPems): boolean {
  return a.cert.equals(b.cert) && a.key.equals(b.key) && a.ca.equals(b.ca);
}

/** Throws unless the certificate allows its holder to speak for `nodeName` on peer links. */
export function checkPeerCertificate(pems: TlsPems, files: TlsFiles, nodeName: string): void {
  const names = new X509Certificate(pems.cert).subjectAltName ?? "no alternative names";
  const needed = peerIdentity(nodeName);
  if (!names.split(", ").includes(`DNS:${needed}`)) {
    const what = `${files.cert}: is not a certificate for the member ${nodeName}`;
    const has = `it must have the name ${needed}, and has ${names}`;
    throw new CommandError(`peer-tls-cert-file: ${what}: ${has}`, EXIT.usage);
  }
}

/** There are several while one authority replaces another. TLS trusts each only up to its root. */
function readAuthorities(pem: Buffer): readonly X509Certificate[] {
  const all = readCertificates(pem);
  if (!all.some(({ ca }) => ca)) throw new Error("contains no CA certificate");
  const incomplete = all.find(
    (one) =>
      one.ca &&
      !all.some((other) => one.checkIssued(other)) &&
      !all.some((other) => other !== one && other.subject === one.subject),
  );
  if (incomplete === undefined) return all;
  const [name, issuer] = [incomplete.subject, incomplete.issuer].map((text) =>
    text.replaceAll("\n", ", "),
  );
  throw new Error(`the authority ${name} was signed by ${issuer}: append that certificate, too`);
}

/** Throws an Error that says why there is no key that can be used. */
export function readKey(pem: Buffer): KeyObject {
  const [key] = findPemParts(pem, "PRIVATE KEY");
  if (key.label.startsWith("ENCRYPTED") || key.text.includes("Proc-Type: 4,ENCRYPTED")) {
    const how = "write it without one: openssl pkey -in FILE -out NEW";
    throw new Error(`has a passphrase, which nobody can type at the start: ${how}`);
  }
  try {
    return createPrivateKey(key.text);
  } catch {
    throw new Error(`the private key on line ${key.line} ${DAMAGED}`);
  }
}
