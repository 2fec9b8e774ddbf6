// Parses the certificates of a PEM file. TLS gets only the parsed certificates, encoded again,
// because it would silently ignore parts of a damaged file.

import { X509Certificate } from "node:crypto";

/** One PEM block, with the text that follows it. */
export interface PemPart {
  /** Such as "CERTIFICATE" or "EC PRIVATE KEY". */
  readonly label: string;
  readonly text: string;
  /** The line on which it begins, counted from 1. */
  readonly line: number;
}

const PART = /-----BEGIN ([A-Z0-9 ]+)-----.*?(?=-----BEGIN |$)/gs;
const HOW_TO_CONVERT =
  "save a text as UTF-8, or convert a binary file with `openssl x509`, `pkey` or `pkcs12`";
/** The message for a block that OpenSSL cannot parse. */
export const DAMAGED =
  "is damaged or cut short, or its lines are indented, joined or end with CR: copy the file again";

/** Finds the blocks whose label ends with `kind`. If there is none, throws an Error that says why. */
export function findPemParts(
  content: string | Uint8Array,
  kind: "CERTIFICATE" | "PRIVATE KEY",
): [PemPart, ...PemPart[]] {
  // Decode as latin1, because the text between blocks may be in any encoding.
  const whole = Buffer.from(content).toString("latin1");
  const parts = [...whole.matchAll(PART)].map(({ 0: text, 1: label = "", index }) => {
    return { label, text, line: whole.slice(0, index).split("\n").length };
  });
  const [first, ...more] = parts.filter(({ label }) => label.endsWith(kind));
  if (first !== undefined) return [first, ...more];
  if (whole.trim() === "") throw new Error("is empty");
  const labels = [...new Set(parts.map(({ label }) => label))].join(", ");
  const instead = labels === "" ? `: ${HOW_TO_CONVERT}` : `, but a file with: ${labels}`;
  throw new Error(`not a PEM ${kind.toLowerCase()}${instead}`);
}

/** Parses all certificates, in order. Throws an Error that says why there is none, or which one is damaged. */
export function readCertificates(content: string | Uint8Array): readonly X509Certificate[] {
  return findPemParts(content, "CERTIFICATE").map(({ text, line }) => {
    try {
      return new X509Certificate(text);
    } catch {
      throw new Error(`the certificate on line ${line} ${DAMAGED}`);
    }
  });
}

/** Returns a PEM text with only its certificates, for TLS. Throws like `readCertificates`. */
export function certificatePem(content: string | Uint8Array): string {
  return writeCertificates(readCertificates(content));
}

/** Encodes the certificates as one PEM text. */
export function writeCertificates(certificates: readonly X509Certificate[]): string {
  return certificates.map((certificate) => certificate.toString()).join("");
}

/** Returns the common name in a certificate's subject or issuer, or null if it has none. */
export function commonNameIn(names: string): string | null {
  return /^CN=(.+)$/m.exec(names)?.[1] ?? null;
}
