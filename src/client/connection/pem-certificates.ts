// Reads the certificates of a PEM file. TLS gets exactly these certificates, written again by the
// parser, so that no file is accepted of which TLS would ignore a part.

import { X509Certificate } from "node:crypto";

/** One part of a PEM text, with the notes that follow it. */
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
/** What to say of a part that OpenSSL cannot read. */
export const DAMAGED =
  "is damaged or cut short, or its lines are indented, joined or end with CR: copy the file again";

/** The parts whose label ends with `kind`. Throws an Error that says why there is none. */
export function findPemParts(
  content: string | Uint8Array,
  kind: "CERTIFICATE" | "PRIVATE KEY",
): [PemPart, ...PemPart[]] {
  // Notes around the parts may be in any encoding.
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

/**
 * All certificates, in order. Throws an Error that says why there is none, or which one is damaged.
 */
export function readCertificates(content: string | Uint8Array): readonly X509Certificate[] {
  return findPemParts(content, "CERTIFICATE").map(({ text, line }) => {
    try {
      return new X509Certificate(text);
    } catch {
      throw new Error(`the certificate on line ${line} ${DAMAGED}`);
    }
  });
}

/** Only the certificates of a PEM text, as TLS needs them. Throws as `readCertificates`. */
export function certificatePem(content: string | Uint8Array): string {
  return writeCertificates(readCertificates(content));
}

/** The certificates as TLS needs them. */
export function writeCertificates(certificates: readonly X509Certificate[]): string {
  return certificates.map((certificate) => certificate.toString()).join("");
}

/** The common name of an authority, or "unnamed". */
export function commonNameIn(names: string): string | null {
  return /^CN=(.+)$/m.exec(names)?.[1] ?? null;
}
