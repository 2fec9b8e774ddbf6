// Which clients are trusted by a server that accepts any handshake, so that it can log why one is
// refused.

import type { TLSSocket } from "node:tls";
import { expect, test } from "vitest";

import { TlsTrust } from "../../../src/adapters/tls/tls-trust.ts";

const socketOf = (authorized: boolean, certificate: object) => {
  return { authorized, getPeerCertificate: () => certificate } as unknown as TLSSocket;
};

test("a resumed session without a certificate is not authorized, whatever Node reports", () => {
  expect(new TlsTrust("").whyUntrusted(socketOf(true, {}))).toBe("it has no certificate");
  expect(new TlsTrust("").whyUntrusted(socketOf(false, {}))).toBe("it has no certificate");
});

test("a connection with a verified certificate is authorized", () => {
  expect(
    new TlsTrust("").whyUntrusted(socketOf(true, { raw: Buffer.of(1), issuer: {} })),
  ).toBeNull();
});

test("a revoked certificate is refused, and a damaged list does not replace the one in use", () => {
  const socket = socketOf(true, { raw: Buffer.of(1), serialNumber: "4A", subject: { CN: "ann" } });
  const trust = new TlsTrust("# revoked 4a\r\n");
  expect(() => trust.replace("# revoked ann\n")).toThrow('expected "# revoked SERIAL NAME"');
  expect(trust.whyUntrusted(socket)).toBe("its certificate is revoked: ann, serial 4A");
});
