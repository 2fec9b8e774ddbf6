// Which clients are trusted by a server that accepts any handshake, so that it can log why one is
// refused.

import type { TLSSocket } from "node:tls";
import { expect, test } from "vitest";

import { whyUntrusted } from "../../../src/adapters/tls/tls-trust.ts";

const socketOf = (authorized: boolean, certificate: object) => {
  return { authorized, getPeerCertificate: () => certificate } as unknown as TLSSocket;
};

test("a resumed session without a certificate is not authorized, whatever Node reports", () => {
  expect(whyUntrusted(socketOf(true, {}), "")).toBe("it has no certificate");
  expect(whyUntrusted(socketOf(false, {}), "")).toBe("it has no certificate");
});

test("a connection with a verified certificate is authorized", () => {
  expect(whyUntrusted(socketOf(true, { raw: Buffer.of(1), issuer: {} }), "")).toBeNull();
});
