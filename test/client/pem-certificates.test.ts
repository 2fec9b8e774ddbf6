// PEM texts as people and programs save them: each form gives all certificates, or an error that
// names its cause.

import { X509Certificate } from "node:crypto";
import { rootCertificates } from "node:tls";
import { describe, expect, test } from "vitest";
import { certificatePem } from "../../src/client/connection/pem-certificates.ts";

const [ONE = "", OTHER = ""] = rootCertificates.map((pem) => new X509Certificate(pem).toString());
const TWO = ONE + OTHER;
const labelled = (label: string) => ONE.replaceAll("CERTIFICATE", label);
const SECOND = `the certificate on line ${ONE.split("\n").length} is damaged`;

describe("a PEM text", () => {
  test.each([
    ["as it should be", TWO],
    ["without a line end between its parts", `${ONE.trimEnd()}${OTHER.trimEnd()}`],
    ["with a space between its parts", `${ONE.trimEnd()} ${OTHER}`],
    ["with Windows line ends", TWO.replaceAll("\n", "\r\n")],
    ["with spaces behind its lines", TWO.replaceAll("\n", "  \n")],
    ["on long lines", TWO.replace(/(?<=[^-])\n(?=[^-])/g, "")],
    ["with a byte order mark", `\ufeff${TWO}`],
    ["with notes around its parts", `subject=CN = a\n${ONE}\n# next\nissuer: b\n${OTHER}the end`],
    ["with other parts", labelled("PRIVATE KEY") + ONE + labelled("CERTIFICATE REQUEST") + OTHER],
  ])("%s has the same certificates", (_form, text) => {
    expect(certificatePem(text)).toBe(TWO);
  });

  test.each([
    ["old Mac line ends", OTHER.replaceAll("\n", "\r")],
    ["the line ends of JSON", OTHER.replaceAll("\n", "\\n")],
    ["indented lines", OTHER.replace(/^/gm, "    ")],
    ["no end", OTHER.slice(0, 200)],
    ["no end before the next one", OTHER.slice(0, 200) + ONE],
  ])("names the line of a certificate with %s, which TLS would ignore", (_form, text) => {
    expect(() => certificatePem(ONE + text)).toThrow(SECOND);
  });

  test.each([
    ["another part", labelled("PKCS7"), "but a file with: PKCS7"],
    ["nothing", "\n", "is empty"],
    ["UTF-16", Buffer.from(`\ufeff${ONE}`, "utf16le"), "save a text as UTF-8"],
    ["DER", new X509Certificate(ONE).raw, "convert a binary file with `openssl x509`"],
  ])("is refused with the cause if it has %s", (_form, content, cause) => {
    expect(() => certificatePem(content)).toThrow(cause);
  });
});
