// Reads the certificates of a PEM file. TLS gets exactly these certificates, written again by the
// parser, so that no file is accepted of which TLS would ignore a part.

import { X509Certificate } from "node:crypto";

import { describeOthers, isCertificate, partsOfPem } from "../../core/base/encoding/pem.ts";

/** The first bytes of UTF-16 texts, which some Windows programs write. */
const UTF_16 = ["\u00ff\u00fe", "\u00fe\u00ff"];
/** The first byte of DER, the binary form. */
const DER = "0";

/** The text of a PEM file; notes around its parts may be in any encoding. */
export function pemText(content: string | Uint8Array): string {
  const text = typeof content === "string" ? content : Buffer.from(content).toString("latin1");
  if (UTF_16.some((mark) => text.startsWith(mark)) || text.startsWith("-\u0000")) {
    throw new Error("is in UTF-16: save it as UTF-8");
  }
  if (text.startsWith(DER) && /[^\t\n\r -~]/.test(text.slice(0, 20))) {
    throw new Error("is binary, not PEM: convert it with `openssl x509`, `pkey` or `pkcs12`");
  }
  if (text.trim() === "") throw new Error("is empty");
  return text;
}

/**
 * All certificates, in order. Throws an Error that says why there is none, or which one is damaged.
 */
export function readCertificates(content: string | Uint8Array): readonly X509Certificate[] {
  const parts = partsOfPem(pemText(content));
  const certificates = parts.filter(isCertificate);
  if (certificates.length === 0) throw new Error(`not a PEM certificate${describeOthers(parts)}`);
  return certificates.map(({ text, line }) => {
    try {
      return new X509Certificate(text);
    } catch {
      throw new Error(`the certificate on line ${line} is damaged: copy the file again`);
    }
  });
}

/** The certificates as TLS needs them. */
export function writeCertificates(certificates: readonly X509Certificate[]): string {
  return certificates.map((certificate) => certificate.toString()).join("");
}

/** The common name of an authority, or "unnamed". */
export function commonNameIn(names: string): string | null {
  return /^CN=(.+)$/m.exec(names)?.[1] ?? null;
}
