// The certificates that Cairn creates, verified by Node's own TLS and crypto: which ones servers,
// clients and members can use, and the error for each wrong file.

import "reflect-metadata";

import { createPrivateKey, webcrypto, X509Certificate } from "node:crypto";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import path from "node:path";
import tls from "node:tls";
import { BasicConstraintsExtension, X509CertificateGenerator } from "@peculiar/x509";
import { beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { certificateFiles } from "../../src/agent/security/certificate-files.ts";
import { checkPeerCertificate, readTlsFiles } from "../../src/agent/security/tls-files.ts";
import {
  type Authority,
  checkSubject,
  createAuthority,
  createClientCertificate,
  createNodeCertificate,
  createPeerCertificate,
  createServerCertificate,
  openAuthority,
} from "../../src/cli/security/certificate-authority.ts";
import { runCertsCluster, runCertsNode } from "../../src/cli/security/certs.ts";
import { CommandError } from "../../src/terminal/exit.ts";
import { naming } from "../naming.ts";
import { temporaryFolder } from "./temporary.ts";

const EC = { name: "ECDSA", namedCurve: "P-256" } as const;
const folder = temporaryFolder();
const home = path.join(folder, "ours");
const foreign = path.join(folder, "foreign");
const ca = certificateFiles(home, "ca").cert;
const nameOf = (part: string) => `server-tls-${part}-file`;
let authority: Authority;

beforeAll(async () => {
  authority = await createAuthority(home, "Cairn test CA");
  await createNodeCertificate(authority, home, "n1", ["127.0.0.1", "::1", "node1.example.org"]);
  await createClientCertificate(authority, home, "root");
  const other = await createAuthority(foreign, "Another CA");
  await createClientCertificate(other, foreign, "root");
  await createNodeCertificate(other, foreign, "n1", ["127.0.0.1"]);
});

function pems(directory: string, base: string, authorityFile = ca) {
  return readTlsFiles({ ...certificateFiles(directory, base), ca: authorityFile }, nameOf);
}

/** Connects as a client would; answers the name the server saw, or the error. */
async function shakeHands(
  server: { cert: Buffer; key: Buffer; ca: Buffer },
  client: { cert: Buffer; key: Buffer; ca: Buffer },
  host = "127.0.0.1",
): Promise<string> {
  const listener = tls.createServer({ ...server, requestCert: true, rejectUnauthorized: true });
  const seen = new Promise<string>((resolve) => {
    listener.on("secureConnection", (socket) => {
      resolve(socket.getPeerX509Certificate()?.subject ?? "nobody");
      socket.destroy();
    });
    listener.on("tlsClientError", (error) => resolve(`server: ${error.message}`));
  });
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  const { port } = listener.address() as AddressInfo;
  const socket = tls.connect({
    ...client,
    host: "127.0.0.1",
    port,
    servername: "",
    checkServerIdentity: (_name, certificate) => tls.checkServerIdentity(host, certificate),
  });
  const failed = new Promise<string>((resolve) => {
    socket.on("error", (error) => resolve(`client: ${error.message}`));
  });
  const outcome = await Promise.race([seen, failed]);
  // With TLS 1.3 the client may learn of its refusal last: what the server saw decides.
  const verdict = outcome.startsWith("client: ") ? outcome : await seen;
  socket.destroy();
  listener.close();
  return verdict;
}

describe("a handshake", () => {
  test("a client of our authority is seen under its subject", async () => {
    expect(await shakeHands(pems(home, "n1"), pems(home, "root-client"))).toBe("CN=root");
  });

  test("a node connects to a node", async () => {
    expect(await shakeHands(pems(home, "n1"), pems(home, "n1"))).toBe("CN=n1.peer.cairn");
  });

  test("a node is a server under each of its hosts and its peer name, and under no other name", async () => {
    for (const host of ["127.0.0.1", "::1", "node1.example.org", "n1.peer.cairn"]) {
      expect(await shakeHands(pems(home, "n1"), pems(home, "root-client"), host)).toBe("CN=root");
    }
    const elsewhere = shakeHands(pems(home, "n1"), pems(home, "root-client"), "node2.example.org");
    expect(await elsewhere).toMatch(/^client: .*node2\.example\.org/);
  });

  test("a client of another authority is refused", async () => {
    const stranger = pems(foreign, "root-client");
    expect(await shakeHands(pems(home, "n1"), stranger)).toMatch(/^(client|server): /);
  });

  test("a client's certificate cannot be used by a server", async () => {
    const refused = shakeHands(pems(home, "root-client"), pems(home, "root-client"));
    expect(await refused).toMatch(/^client: .*(purpose|unsuitable)/);
  });

  test("a client refuses a server of another authority", async () => {
    const refused = shakeHands(pems(foreign, "n1"), pems(home, "root-client"));
    expect(await refused).toMatch(/^client: /);
  });
});

describe("a certificate", () => {
  const read = (base: string) =>
    new X509Certificate(readFileSync(certificateFiles(home, base).cert));

  test("is not issued by an authority that has ended", async () => {
    const now = vi.spyOn(Date, "now").mockReturnValue(authority.certificate.notAfter.getTime());
    onTestFinished(() => now.mockRestore());
    await expect(createClientCertificate(authority, home, "late")).rejects.toThrow(
      "replace the authority",
    );
  });

  test("is verified by its authority and lasts as long", () => {
    const root = new X509Certificate(readFileSync(ca));
    for (const base of ["n1", "root-client"]) {
      const certificate = read(base);
      expect(certificate.checkIssued(root)).toBe(true);
      expect(certificate.verify(root.publicKey)).toBe(true);
      expect(certificate.ca).toBe(false);
      expect(certificate.validTo).toBe(root.validTo);
    }
    expect(root.ca).toBe(true);
    expect(read("n1").publicKey.asymmetricKeyDetails?.namedCurve).toBe("prime256v1");
  });

  test("a client's certificate has no name that belongs to a member", () => {
    expect(read("root-client").subjectAltName).toBeUndefined();
    expect(() => checkSubject("n1.peer.cairn")).toThrow("are for members");
    expect(() => checkSubject("N1.Peer.Cairn")).toThrow("are for members");
    expect(() => checkSubject("../root")).toThrow("subject: expected 1 to 63");
  });

  test("a key can be read by its owner only", () => {
    for (const base of ["ca", "n1", "root-client"]) {
      expect(statSync(certificateFiles(home, base).key).mode & 0o777).toBe(0o600);
    }
  });

  test("an authority can be read back and continue to sign", async () => {
    const again = await openAuthority(home);
    await createClientCertificate(again, home, "later");
    expect(await shakeHands(pems(home, "n1"), pems(home, "later-client"))).toBe("CN=later");
  });

  test("a server's certificate cannot be used as a client or a member", async () => {
    const files = await createServerCertificate(authority, home, "n7", ["127.0.0.1"]);
    const server = readTlsFiles({ ...files, ca }, nameOf);
    expect(await shakeHands(server, pems(home, "root-client"))).toBe("CN=root");
    expect(await shakeHands(pems(home, "n1"), server)).toMatch(/^server: /);
    expect(() => checkPeerCertificate(server, { ...files, ca }, "n7")).toThrow("member n7");
  });

  test("a peer's certificate is valid for its member and for no address", async () => {
    const files = await createPeerCertificate(authority, home, "n7");
    const peer = readTlsFiles({ ...files, ca }, nameOf);
    expect(() => checkPeerCertificate(peer, { ...files, ca }, "n7")).not.toThrow();
    expect(await shakeHands(pems(home, "n1"), peer)).toBe("CN=n7.peer.cairn");
    expect(await shakeHands(peer, pems(home, "root-client"))).toMatch(/^client: .*127\.0\.0\.1/);
  });

  test("a renewed certificate replaces the old one, with a new key", async () => {
    const files = await createClientCertificate(authority, home, "renewed");
    const before = readTlsFiles({ ...files, ca }, nameOf);
    await createClientCertificate(authority, home, "renewed", { renew: true, days: 9 });
    const after = readTlsFiles({ ...files, ca }, nameOf);
    expect([after.cert.equals(before.cert), after.key.equals(before.key)]).toEqual([false, false]);
    expect(statSync(files.key).mode & 0o777).toBe(0o600);
    expect(readdirSync(home).filter((name) => name.endsWith(".new"))).toEqual([]);
    expect(await shakeHands(pems(home, "n1"), after)).toBe("CN=renewed");
  });

  test("a renewed certificate of a node keeps its names unless others are given", async () => {
    const namesOf = () => {
      const { cert } = certificateFiles(home, "n8");
      return new X509Certificate(readFileSync(cert)).subjectAltName;
    };
    const flags = { dir: home, json: true };
    await expect(runCertsNode("n8", { ...flags, renew: true })).rejects.toThrow("--host: missing");
    await createNodeCertificate(authority, home, "n8", ["127.0.0.1", "::1", "n8.example.org"]);
    const before = namesOf();
    await runCertsNode("n8", { ...flags, renew: true });
    expect(namesOf()).toBe(before);
    await runCertsNode("n8", { ...flags, renew: true, host: ["127.0.0.1"] });
    expect(namesOf()).toBe("IP Address:127.0.0.1, DNS:n8.peer.cairn");
  });

  test("names with a port, a scheme or a wrong address are refused", async () => {
    const flags = { dir: home, json: true };
    for (const host of [
      "10.0.0.1:8400",
      "https://n9",
      "n9:8400",
      "10.0.0.300",
      "010.0.0.1",
      "a b",
    ]) {
      await expect(runCertsNode("n9", { ...flags, host: [host] })).rejects.toThrow(`got "${host}"`);
    }
    await runCertsNode("n9", { ...flags, host: ["[::1], *.example.org", "n9"] });
    const { subjectAltName } = new X509Certificate(readFileSync(certificateFiles(home, "n9").cert));
    expect(subjectAltName).toBe(
      "IP Address:0:0:0:0:0:0:0:1, DNS:*.example.org, DNS:n9, DNS:n9.peer.cairn",
    );
  });

  test("common names have at most 64 characters, however long a node's name is", async () => {
    const name = "n".repeat(63);
    const { cert } = await createNodeCertificate(authority, home, name, ["127.0.0.1"]);
    const { subject, subjectAltName } = new X509Certificate(readFileSync(cert));
    expect(subject).toBe(`CN=${"n".repeat(53)}.peer.cairn`);
    expect(subjectAltName).toContain(`DNS:${name}.peer.cairn`);
    for (const wrong of ["", "x".repeat(65)]) {
      await expect(createAuthority(path.join(folder, "wrong"), wrong)).rejects.toThrow(
        "--name: expected 1 to 64 characters",
      );
    }
  });

  test("the authority of the key signs while its file also has the next one", async () => {
    const both = path.join(folder, "both");
    await createAuthority(both, "Old CA");
    const file = certificateFiles(both, "ca").cert;
    writeFileSync(file, `${readFileSync(ca)}${readFileSync(file)}`);
    expect((await openAuthority(both)).certificate.subject).toBe("CN=Old CA");
    writeFileSync(file, readFileSync(ca));
    await expect(openAuthority(both)).rejects.toThrow(/ca-key\.pem: .*ca\.pem/);
  });

  test("no existing file is replaced", async () => {
    await expect(createAuthority(home, "x")).rejects.toThrow("exists");
    await expect(createClientCertificate(authority, home, "root")).rejects.toThrow(
      "exists already",
    );
  });

  test("a folder without an authority is refused with the command that creates one", async () => {
    await expect(openAuthority(folder)).rejects.toThrow(`cairn certs init --dir ${folder}`);
  });
});

/** A certificate, as PEM, of an authority that another one signed. */
async function signedAuthority(by: Authority, name: string): Promise<string> {
  const keys = await webcrypto.subtle.generateKey(EC, true, ["sign", "verify"]);
  const certificate = await X509CertificateGenerator.create({
    subject: `CN=${name}`,
    issuer: by.certificate.subject,
    signingAlgorithm: { name: "ECDSA", hash: "SHA-256" },
    publicKey: keys.publicKey,
    signingKey: by.key,
    extensions: [new BasicConstraintsExtension(true, 0, true)],
  });
  return `${certificate.toString("pem")}\n`;
}

describe("wrong files", () => {
  const files = { ...certificateFiles(home, "n1"), ca };
  const reported = (changed: Partial<typeof files>, now = Date.now()): string => {
    try {
      readTlsFiles({ ...files, ...changed }, nameOf, now);
    } catch (error) {
      if (error instanceof CommandError) return error.message;
    }
    return "accepted";
  };
  const rubbish = path.join(folder, "rubbish.pem");
  const none = path.join(folder, "none.pem");

  beforeAll(() => writeFileSync(rubbish, "rubbish"));

  test("each wrong file gets one line that names the setting and the file", () => {
    expect(reported({ cert: none })).toBe(
      `server-tls-cert-file: cannot read ${none}: ENOENT: no such file`,
    );
    expect(reported({ cert: rubbish })).toContain(
      `server-tls-cert-file: ${rubbish}: not a PEM certificate`,
    );
    expect(reported({ key: rubbish })).toContain(
      `server-tls-key-file: ${rubbish}: not a PEM private key`,
    );
    expect(reported({ ca: rubbish })).toContain(
      `server-tls-ca-file: ${rubbish}: not a PEM certificate`,
    );
    const otherKey = certificateFiles(home, "root-client").key;
    expect(reported({ key: otherKey })).toBe(
      `server-tls-key-file: ${otherKey}: does not belong to ${files.cert}`,
    );
    expect(reported({})).toBe("accepted");
  });

  test("an authority's file may hold several, and must hold nothing else", () => {
    const both = path.join(folder, "both.pem");
    const other = readFileSync(certificateFiles(foreign, "ca").cert, "utf8");
    writeFileSync(both, `${readFileSync(ca, "utf8")}${other}`);
    expect(reported({ ca: both })).toBe("accepted");
    writeFileSync(both, `${readFileSync(ca, "utf8")}${other.replace("MII", "???")}`);
    const second = readFileSync(ca, "utf8").split("\n").length;
    expect(reported({ ca: both })).toEqual(naming("server-tls-ca-file", both, `line ${second}`));
    const { cert } = certificateFiles(home, "root-client");
    expect(reported({ ca: cert })).toEqual(naming("server-tls-ca-file", cert, "no CA"));
  });

  /** A file whose text `change` makes from that of `source`. */
  const saved = (source: string, change: (text: string) => string | Buffer): string => {
    const file = path.join(folder, "saved.pem");
    writeFileSync(file, change(readFileSync(source, "utf8")));
    return file;
  };

  test("TLS gets exactly what was read, in any form of the files", () => {
    const right = readTlsFiles(files, nameOf);
    const forms = [
      (text: string) => text.replaceAll("\n", "\r\n"),
      (text: string) => `notes from J\u00f6rg\n${text.trimEnd()}`,
      (text: string) => Buffer.from(`J\u00f6rg\n${text}`, "latin1"),
    ];
    for (const part of ["cert", "key", "ca"] as const) {
      for (const form of forms) {
        expect(readTlsFiles({ ...files, [part]: saved(files[part], form) }, nameOf)).toEqual(right);
      }
    }
  });

  test("a file may contain the certificate of its key after another one, and the key, too", () => {
    const chain = saved(ca, (text) => text + readFileSync(files.cert) + readFileSync(files.key));
    const read = readTlsFiles({ ca, cert: chain, key: chain }, nameOf);
    expect(read.cert.toString()).toBe(`${readFileSync(files.cert)}${readFileSync(ca)}`);
    expect(read.key).toEqual(readTlsFiles(files, nameOf).key);
  });

  test("forms that TLS cannot use are refused with the cause", () => {
    const escaped = saved(files.key, (text) => JSON.stringify(text));
    expect(reported({ key: escaped })).toMatch(/private key on line 1 .* indented, joined/);
    expect(reported({ ca: saved(ca, () => "\n") })).toMatch(/saved\.pem: is empty$/);
    const cut = saved(ca, (text) => text + text.slice(0, 100));
    expect(reported({ ca: cut })).toMatch(/certificate on line \d+ .* cut short/);
    expect(reported({ key: files.cert })).toContain("CERTIFICATE");
    expect(reported({ cert: files.key })).toContain("PRIVATE KEY");
  });

  test("a key with a passphrase is refused with the way to remove it", () => {
    const encrypted = (type: "pkcs8" | "sec1") =>
      saved(files.key, (text) =>
        createPrivateKey(text).export({
          type,
          format: "pem",
          cipher: "aes-128-cbc",
          passphrase: "secret",
        }),
      );
    for (const type of ["pkcs8", "sec1"] as const) {
      expect(reported({ key: encrypted(type) })).toMatch(
        /has a passphrase, .*openssl pkey -in FILE/,
      );
    }
  });

  test("an authority without the one that signed it is refused, because TLS would not trust it", async () => {
    const issuing = await signedAuthority(authority, "Issuing CA");
    const alone = saved(ca, () => issuing);
    expect(reported({ ca: alone })).toMatch(
      /the authority CN=Issuing CA was signed by CN=Cairn test CA: append that certificate, too$/,
    );
    expect(reported({ ca: saved(ca, (text) => issuing + text) })).toBe("accepted");
  });

  test("an expired certificate is refused with its date", () => {
    const later = Date.now() + 3651 * 86_400_000;
    expect(reported({}, later)).toMatch(
      /^server-tls-cert-file: .*n1\.pem: expired on .*cairn init --renew/,
    );
  });

  test("a certificate for another member is refused", () => {
    const own = readTlsFiles(files, nameOf);
    expect(() => checkPeerCertificate(own, files, "n1")).not.toThrow();
    expect(() => checkPeerCertificate(own, files, "n2")).toThrow(
      /^peer-tls-cert-file: .*n1\.pem: .* n2.*DNS:n1/,
    );
  });
});

test("the certificates of a whole cluster are created once", async () => {
  const dir = path.join(folder, "cluster");
  const read = () =>
    readdirSync(dir)
      .filter((name) => name !== "issued")
      .map((name) => [name, readFileSync(path.join(dir, name))]);
  await runCertsCluster(["n1=10.0.0.1,one.example.org", "n2"], { dir, json: true });
  const before = read();
  expect(before.map(([name]) => name)).toEqual([
    ...[".gitignore", "ca-key.pem", "ca.pem", "n1-key.pem", "n1.pem", "n2-key.pem", "n2.pem"],
    ...["root-client-key.pem", "root-client.pem"],
  ]);
  const n1 = new X509Certificate(readFileSync(path.join(dir, "n1.pem")));
  expect(["10.0.0.1", "127.0.0.1"].map((ip) => n1.checkIP(ip))).toEqual(["10.0.0.1", "127.0.0.1"]);
  expect(n1.checkHost("one.example.org")).toBe("one.example.org");
  await runCertsCluster(["n1", "n2"], { dir });
  expect(read()).toEqual(before);
  await expect(runCertsCluster(["n1=10.0.0.1:8400"], { dir })).rejects.toThrow(/without a port/);
});
