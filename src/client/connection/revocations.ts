// Reads and writes the revocation list: lines of the form `# revoked SERIAL NAME` in ca.pem. Other
// programs skip text between PEM blocks. Unlike a CRL, the list cannot expire, and a CA need not
// have one. It needs no signature either, because write access to this file already allows adding a
// CA.

/** Returns the serial numbers, in upper case as Node.js has them. Throws if a line is damaged. */
export function readRevoked(ca: Uint8Array | string): ReadonlySet<string> {
  const lines = [
    ...Buffer.from(ca)
      .toString()
      .matchAll(/^\s*# revoked\b(.*)$/gm),
  ];
  return new Set(
    lines.map(([line, rest = ""]) => {
      const serial = /^ ((?:[0-9A-F]{2})+)(?: |$)/.exec(rest.toUpperCase())?.[1];
      if (serial !== undefined) return serial;
      throw new Error(`expected "# revoked SERIAL NAME", got ${JSON.stringify(line.trim())}`);
    }),
  );
}

/** Formats one line of the list. The name is only a label for the operator. */
export function writeRevoked(serial: string, name = ""): string {
  return `# revoked ${serial} ${name.replace(/[^\w.@-]/g, "_")}\n`;
}
