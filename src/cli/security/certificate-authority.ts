// Creates the certificates of a cluster: one authority, one certificate per node (or one for
// clients and one for peers), and one per client. They use ECDSA P-256 and are written as PEM
// files; only the owner can read the keys.

import { DAY_MS } from "../../core/base/encoding/utc.ts";
import { PEER_SUFFIX, peerIdentity } from "../../core/entries/cluster-members.ts";
import "reflect-metadata";

import { webcrypto } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import path from "node:path";
import * as x509 from "@peculiar/x509";
import { makeDirectory, replaceFiles } from "../../adapters/disk/durable-files.ts";
import { REPLACE_AUTHORITY } from "../../agent/security/certificate-expiry.ts";
import {
  AUTHORITY_BASE,
  type CertificateFiles,
  certificateFiles,
  clientBase,
  peerBase,
  serverBase,
} from "../../agent/security/certificate-files.ts";
import { readKey } from "../../agent/security/tls-files.ts";
import { readCertificates } from "../../client/connection/pem-certificates.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { keepOutOfGit } from "./git-ignore.ts";
import { keepCopy } from "./issued-certificates.ts";

type CryptoKey = webcrypto.CryptoKey;

const KEY_ALGORITHM = { name: "ECDSA", namedCurve: "P-256" } as const;
const SIGNING_ALGORITHM = { name: "ECDSA", hash: "SHA-256" } as const;
/** The clocks of the machines differ. A new certificate is already valid on a slow one. */
const BACKDATE_MS = 60 * 60 * 1000;
const CA_DAYS = 3650;
/** Matches the files of all private keys. */
export const KEY_FILES = "*-key.pem";

export interface Authority {
  readonly certificate: x509.X509Certificate;
  readonly key: CryptoKey;
}

/**
 * Creates a certificate authority in `directory`. Never replaces one, because that would invalidate
 * all certificates that it has signed.
 */
export async function createAuthority(directory: string, name: string): Promise<Authority> {
  const files = certificateFiles(directory, AUTHORITY_BASE);
  if (name.trim() === "" || name.length > COMMON_NAME_CHARS) {
    const what = `--name: expected 1 to ${COMMON_NAME_CHARS} characters, got ${name.length}`;
    throw new CommandError(what, EXIT.usage);
  }
  if (existsSync(files.key) || existsSync(files.cert)) {
    throw new CommandError(`${files.cert}: a certificate authority exists already`);
  }
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: randomSerial(),
    name: [{ CN: [name] }],
    ...validity(CA_DAYS, Infinity),
    signingAlgorithm: SIGNING_ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(
        x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign,
        true,
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  await makeDirectory(directory, 0o700);
  await writePair(files, certificate, keys.privateKey);
  return { certificate, key: keys.privateKey };
}

/** Reads the authority that `createAuthority` made. */
export async function openAuthority(directory: string): Promise<Authority> {
  const files = certificateFiles(directory, AUTHORITY_BASE);
  try {
    const key = readKey(readFileSync(files.key));
    // The file also has the next or the previous authority while one replaces the other.
    const own = readCertificates(readFileSync(files.cert)).find((each) =>
      each.checkPrivateKey(key),
    );
    if (own === undefined) throw new Error(`does not belong to ${files.cert}`);
    if (key.asymmetricKeyDetails?.namedCurve !== "prime256v1") {
      throw new Error("is not an ECDSA key on P-256, as `cairn certs init` makes them");
    }
    const bytes = key.export({ type: "pkcs8", format: "der" });
    return {
      certificate: new x509.X509Certificate(own.raw),
      key: await webcrypto.subtle.importKey("pkcs8", bytes, KEY_ALGORITHM, false, ["sign"]),
    };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") {
      throw new CommandError(`${files.key}: ${describeError(error)}`);
    }
    const init = `, or for a new cluster create one with: cairn certs init --dir ${quoted(directory)}`;
    const how = `run this where the cluster's ca-key.pem is${existsSync(files.cert) ? "" : init}`;
    throw new CommandError(`${files.key}: no certificate authority here; ${how}`);
  }
}

/** The lifetime of a certificate, and whether it may replace an existing one. */
export interface IssueOptions {
  /** The validity period. Its default and maximum are the CA's remaining lifetime. */
  readonly days?: number;
  readonly renew?: boolean;
}

/**
 * A node's certificate: a server for clients, client and server for peers. `hosts` are the names
 * and addresses that clients dial. The peer name binds the certificate to this member.
 */
export async function createNodeCertificate(
  authority: Authority,
  directory: string,
  nodeName: string,
  hosts: readonly string[],
  options: IssueOptions = {},
): Promise<CertificateFiles> {
  const files = certificateFiles(directory, nodeName);
  // The common name is the peer name, too. No client's subject may end like that, so a node's
  // certificate never has a client's rights, whatever the node is called.
  return issue(authority, files, memberSubject(nodeName), options, [
    new x509.ExtendedKeyUsageExtension([
      x509.ExtendedKeyUsage.serverAuth,
      x509.ExtendedKeyUsage.clientAuth,
    ]),
    alternativeNames([...hosts, peerIdentity(nodeName)]),
  ]);
}

/** A server for clients only. It can act neither as a client nor as a peer. */
export async function createServerCertificate(
  authority: Authority,
  directory: string,
  nodeName: string,
  hosts: readonly string[],
  options: IssueOptions = {},
): Promise<CertificateFiles> {
  const files = certificateFiles(directory, serverBase(nodeName));
  return issue(authority, files, nodeName, options, [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
    alternativeNames(hosts),
  ]);
}

/** For the links between members only. Clients that check the server's name reject it. */
export async function createPeerCertificate(
  authority: Authority,
  directory: string,
  nodeName: string,
  options: IssueOptions = {},
): Promise<CertificateFiles> {
  const files = certificateFiles(directory, peerBase(nodeName));
  return issue(authority, files, memberSubject(nodeName), options, [
    new x509.ExtendedKeyUsageExtension([
      x509.ExtendedKeyUsage.serverAuth,
      x509.ExtendedKeyUsage.clientAuth,
    ]),
    alternativeNames([peerIdentity(nodeName)]),
  ]);
}

/** A client's certificate. Its common name is the subject in the access rules. */
export async function createClientCertificate(
  authority: Authority,
  directory: string,
  subject: string,
  options: IssueOptions = {},
): Promise<CertificateFiles> {
  const files = certificateFiles(directory, clientBase(subject));
  return issue(authority, files, subject, options, [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.clientAuth]),
  ]);
}

/** The longest common name: RFC 5280, A.1 (ub-common-name). Strict parsers refuse longer ones. */
const COMMON_NAME_CHARS = 64;

/** The common name of a member's certificate. The alternative name identifies the member. */
function memberSubject(nodeName: string): string {
  return `${nodeName.slice(0, COMMON_NAME_CHARS - PEER_SUFFIX.length)}${PEER_SUFFIX}`;
}

function alternativeNames(names: readonly string[]): x509.Extension {
  const each = [...new Set(names)].map((value) => ({
    type: isIP(value) === 0 ? ("dns" as const) : ("ip" as const),
    value,
  }));
  return new x509.SubjectAlternativeNameExtension(each);
}

async function issue(
  authority: Authority,
  files: CertificateFiles,
  commonName: string,
  { days = Infinity, renew = false }: IssueOptions,
  extensions: readonly x509.Extension[],
): Promise<CertificateFiles> {
  if (existsSync(files.key) && !renew) {
    throw new CommandError(`${files.key}: exists already; replace it with --renew`);
  }
  const authorityEnd = authority.certificate.notAfter;
  if (authorityEnd.getTime() <= Date.now()) {
    const day = authorityEnd.toISOString().slice(0, 10);
    throw new CommandError(`the certificate authority ended on ${day}; ${REPLACE_AUTHORITY}`);
  }
  const keys = await webcrypto.subtle.generateKey(KEY_ALGORITHM, true, ["sign", "verify"]);
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: randomSerial(),
    subject: [{ CN: [commonName] }],
    issuer: authority.certificate.subjectName,
    ...validity(days, authorityEnd.getTime()),
    signingAlgorithm: SIGNING_ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: authority.key,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      await x509.AuthorityKeyIdentifierExtension.create(authority.certificate.publicKey),
      ...extensions,
    ],
  });
  await writePair(files, certificate, keys.privateKey);
  return files;
}

function validity(days: number, latestMs: number): { notBefore: Date; notAfter: Date } {
  const now = Date.now();
  const endMs = Math.min(now + days * DAY_MS, latestMs);
  return { notBefore: new Date(now - BACKDATE_MS), notAfter: new Date(endMs) };
}

/** 127 random bits, positive: RFC 5280 4.1.2.2. */
function randomSerial(): string {
  const bytes = webcrypto.getRandomValues(new Uint8Array(16));
  bytes[0] = ((bytes[0] ?? 0) & 0x7f) | 0x40;
  return Buffer.from(bytes).toString("hex");
}

/** Writes the key first: a certificate without its key is useless. */
async function writePair(
  files: CertificateFiles,
  certificate: x509.X509Certificate,
  key: CryptoKey,
): Promise<void> {
  const secret = x509.PemConverter.encode(
    await webcrypto.subtle.exportKey("pkcs8", key),
    "PRIVATE KEY",
  );
  const pem = certificate.toString("pem");
  try {
    await keepOutOfGit(path.dirname(files.key), [KEY_FILES]);
    // OLD DATA 0.7: that version kept no copies, so copy the old certificate before replacing it.
    // An unreadable one has nothing to revoke.
    if (isReadable(files.cert)) await keepCopy(files.cert, readFileSync(files.cert));
    await keepCopy(files.cert, pem);
    await replaceFiles(
      { file: files.key, content: `${secret}\n`, mode: 0o600 },
      { file: files.cert, content: `${pem}\n`, mode: 0o644 },
    );
  } catch (error) {
    throw new CommandError(`cannot write ${files.key}: ${(error as Error).message}`);
  }
}

function isReadable(file: string): boolean {
  try {
    return readCertificates(readFileSync(file)).length > 0;
  } catch {
    return false;
  }
}

const NAME_RULE = "1 to 63 letters, digits, dots, dashes or underscores";

/** Refuses names that cannot be both a file name and a common name. */
export function checkCertificateName(what: string, name: string): void {
  if (!/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/.test(name)) {
    throw new CommandError(`${what}: expected ${NAME_RULE}, got "${name}"`, EXIT.usage);
  }
}

/** Refuses subjects that would let a client act as a member. */
export function checkSubject(subject: string): void {
  checkCertificateName("subject", subject);
  if (subject.toLowerCase().endsWith(PEER_SUFFIX)) {
    const what = `subject: names that end in ${PEER_SUFFIX} are for members; use \`cairn certs node\``;
    throw new CommandError(what, EXIT.usage);
  }
}
