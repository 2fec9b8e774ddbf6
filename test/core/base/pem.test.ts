// PEM texts as people and programs save them: each form gives the same parts, or an error that
// names the line.

import { describe, expect, test } from "vitest";

import { certificatePem, partsOfPem } from "../../../src/core/base/encoding/pem.ts";

const LINE = "QUJD".repeat(16);
const BODY = `${LINE}\n${LINE}\nQUI=`;
const part = (label: string) => `-----BEGIN ${label}-----\n${BODY}\n-----END ${label}-----\n`;
const ONE = part("CERTIFICATE");
const TWO = ONE + ONE;

describe("a PEM text", () => {
  test.each([
    ["as it should be", TWO],
    ["without a line end between its parts", `${ONE.trimEnd()}${ONE.trimEnd()}`],
    ["with a space between its parts", `${ONE.trimEnd()} ${ONE}`],
    ["with Windows line ends", TWO.replaceAll("\n", "\r\n")],
    ["with old Mac line ends", TWO.replaceAll("\n", "\r")],
    ["with the line ends of JSON", TWO.replaceAll("\n", "\\n")],
    ["with the line ends of JSON on Windows", TWO.replaceAll("\n", "\\r\\n")],
    ["with indented lines", TWO.replace(/^/gm, "    ")],
    ["with spaces behind its lines", TWO.replaceAll("\n", "  \n")],
    ["with empty lines", TWO.replaceAll("\n", "\n\n")],
    ["on long lines", TWO.replaceAll(`${LINE}\n`, LINE)],
    ["with a byte order mark", `\ufeff${TWO}`],
    ["with notes around its parts", `subject=CN = a\n${ONE}\n# next\nissuer: b\n${ONE}the end`],
    ["with keys and requests", part("PRIVATE KEY") + ONE + part("CERTIFICATE REQUEST") + ONE],
  ])("%s has the same certificates", (_form, text) => {
    expect(certificatePem(text)).toBe(TWO);
  });

  test("names the line of an unfinished part", () => {
    const cut = `${ONE}-----BEGIN CERTIFICATE-----\n${LINE}\n`;
    const message = /CERTIFICATE.*line 6/;
    expect(() => partsOfPem(cut)).toThrow(message);
    expect(() => partsOfPem(cut + ONE)).toThrow(message);
  });

  test("names what it has instead of a certificate", () => {
    expect(() => certificatePem(part("PKCS7"))).toThrow("PKCS7");
    expect(() => certificatePem("")).toThrow("not a PEM certificate");
  });

  test("keeps the headers of an encrypted key", () => {
    const headers = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n";
    const key = part("RSA PRIVATE KEY").replace(LINE, `${headers}${LINE}`);
    expect(partsOfPem(key.replaceAll("\n", "\r\n"))[0]?.text).toBe(key);
  });
});
