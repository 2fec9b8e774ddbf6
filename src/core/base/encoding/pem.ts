// Finds the parts of a PEM text as people save it: with notes around the parts, any line ends,
// indented lines, or no line end between two parts. OpenSSL silently ignores parts in some of these
// forms, so every file is rewritten by this reader before TLS gets it.

/** One part of a PEM text. */
export interface PemPart {
  /** Such as "CERTIFICATE" or "EC PRIVATE KEY". */
  readonly label: string;
  /** The part alone, in the form that every TLS library reads. */
  readonly text: string;
  /** The line on which it begins, counted from 1. */
  readonly line: number;
}

const BEGIN = /-----BEGIN ([A-Z0-9 ]+)-----/g;
const LINE_CHARS = 64;
/** The labels that OpenSSL reads as certificates. */
const CERTIFICATE_LABELS = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"];

/** All parts, in order. Throws an Error for a part without its end. */
export function partsOfPem(text: string): readonly PemPart[] {
  // JSON and environment variables write a line end as the two characters \n.
  const plain = text.replace(/(?:\\r)?\\n/g, "\n");
  return [...plain.matchAll(BEGIN)].map((match) => {
    const [begin, label = ""] = match;
    const line = plain.slice(0, match.index).split(/\r\n|\r|\n/).length;
    const rest = plain.slice(match.index + begin.length);
    const end = rest.indexOf(`-----END ${label}-----`);
    if (end < 0 || rest.slice(0, end).includes("-----BEGIN ")) {
      throw new Error(`the ${label} on line ${line} has no end: is the file complete?`);
    }
    return { label, line, text: `${begin}\n${bodyOf(rest.slice(0, end))}-----END ${label}-----\n` };
  });
}

/** True for a certificate, false for a key, a request or another part. */
export function isCertificate({ label }: PemPart): boolean {
  return CERTIFICATE_LABELS.includes(label);
}

/**
 * Only the certificates of a PEM text, each in the form that every TLS library reads. Throws an
 * Error if there is none.
 */
export function certificatePem(text: string): string {
  const parts = partsOfPem(text);
  const certificates = parts.filter(isCertificate);
  if (certificates.length > 0) return certificates.map((part) => part.text).join("");
  throw new Error(`not a PEM certificate${describeOthers(parts)}`);
}

/** Names the parts of a file that has not the expected one. Empty if there are none. */
export function describeOthers(parts: readonly PemPart[]): string {
  const labels = [...new Set(parts.map(({ label }) => label))];
  return labels.length === 0 ? "" : `, but a file with: ${labels.join(", ")}`;
}

function bodyOf(raw: string): string {
  // An encrypted key has headers, whose lines count.
  const lines = raw.includes(":")
    ? raw.split(/\r\n|\r|\n/).map((line) => line.trim())
    : (raw.replace(/\s/g, "").match(new RegExp(`.{1,${LINE_CHARS}}`, "g")) ?? []);
  return `${lines.join("\n").trim()}\n`;
}
