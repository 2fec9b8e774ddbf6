// `cairn certs`: creates certificates and shows when they expire. certificate-authority.ts defines
// what they contain.

import type { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, statSync } from "node:fs";
import { isIP } from "node:net";
import path from "node:path";
import {
  type CertificateExpiry,
  expiryOf,
  howToRenew,
  SERVER_AUTH,
} from "../../agent/security/certificate-expiry.ts";
import {
  AUTHORITY_BASE,
  type CertificateFiles,
  certificateFiles,
  clientBase,
  serverBase,
} from "../../agent/security/certificate-files.ts";
import { commonNameIn, readCertificates } from "../../client/connection/pem-certificates.ts";
import { readRevoked } from "../../client/connection/revocations.ts";
import { authorityOf, signerOf } from "../../core/base/authority-names.ts";
import { PEER_SUFFIX } from "../../core/entries/cluster-members.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { paint, printResult } from "../../terminal/terminal.ts";
import { readBytes, whyUnreadable } from "../../terminal/text-file.ts";
import {
  type Authority,
  checkCertificateName,
  checkSubject,
  createAuthority,
  createClientCertificate,
  createNodeCertificate,
  createPeerCertificate,
  createServerCertificate,
  type IssueOptions,
  openAuthority,
} from "./certificate-authority.ts";

export interface CertsFlags {
  readonly dir: string;
  readonly name?: string;
  readonly host?: readonly string[];
  readonly days?: string;
  readonly renew?: boolean;
  readonly within?: string;
  readonly json?: boolean;
}

export async function runCertsInit(flags: CertsFlags): Promise<void> {
  await createAuthority(flags.dir, flags.name ?? "Cairn CA");
  await print(flags, certificateFiles(flags.dir, AUTHORITY_BASE));
}

export async function runCertsNode(nodeName: string, flags: CertsFlags): Promise<void> {
  const hosts = hostsOf(flags, nodeName);
  await issue("node name", nodeName, flags, (authority, options) =>
    createNodeCertificate(authority, flags.dir, nodeName, hosts, options),
  );
}

export async function runCertsServer(nodeName: string, flags: CertsFlags): Promise<void> {
  const hosts = hostsOf(flags, serverBase(nodeName));
  await issue("node name", nodeName, flags, (authority, options) =>
    createServerCertificate(authority, flags.dir, nodeName, hosts, options),
  );
}

export async function runCertsPeer(nodeName: string, flags: CertsFlags): Promise<void> {
  await issue("node name", nodeName, flags, (authority, options) =>
    createPeerCertificate(authority, flags.dir, nodeName, options),
  );
}

export async function runCertsClient(subject: string, flags: CertsFlags): Promise<void> {
  checkSubject(subject);
  await issue("subject", subject, flags, (authority, options) =>
    createClientCertificate(authority, flags.dir, subject, options),
  );
}

/** Creates what a new cluster needs. Existing files stay, so that it may be repeated. */
export async function runCertsCluster(nodes: readonly string[], flags: CertsFlags): Promise<void> {
  const { dir } = flags;
  const listed = nodes.map((node) => {
    const [name = "", ...hosts] = node.split("=");
    checkCertificateName("node name", name);
    const own = hosts.length === 0 ? [name] : hosts;
    return { name, hosts: [...hostsOf({ dir, host: own }, name), "localhost", "127.0.0.1"] };
  });
  const isMissing = (base: string) => !existsSync(certificateFiles(dir, base).key);
  if (isMissing(AUTHORITY_BASE)) await runCertsInit(flags);
  const authority = await openAuthority(dir);
  for (const { name, hosts } of listed) {
    if (isMissing(name))
      await print(flags, await createNodeCertificate(authority, dir, name, hosts));
  }
  if (isMissing(clientBase("root"))) {
    await print(flags, await createClientCertificate(authority, dir, "root"));
  }
}

async function issue(
  what: string,
  name: string,
  flags: CertsFlags,
  create: (authority: Authority, options: IssueOptions) => Promise<CertificateFiles>,
): Promise<void> {
  checkCertificateName(what, name);
  const days = daysOf("--days", flags.days, Infinity);
  const authority = await openAuthority(flags.dir);
  await print(flags, await create(authority, { days, renew: flags.renew === true }));
}

/** Perhaps with a wildcard in front. The last label has a letter, or it would be an IP address. */
const HOST_NAME = /^(?:\*\.)?(?:[A-Za-z0-9_-]{1,63}\.)*(?=[^.]*[A-Za-z])[A-Za-z0-9_-]{1,63}$/;

/** Without --host, a renewed certificate keeps the names of the old one, `base`.pem. */
export function hostsOf(flags: CertsFlags, base: string): readonly string[] {
  const hosts = (flags.host ?? [])
    .flatMap((host) => host.split(","))
    .map((host) => host.trim().replace(/^\[(.*)\]$/, "$1"))
    .filter((host) => host !== "");
  if (hosts.length === 0) {
    const known = flags.renew === true ? hostsIn(certificateFiles(flags.dir, base).cert) : [];
    if (known.length > 0) return known;
    const what = "--host: missing; give the names and addresses that clients and peers connect to";
    throw new CommandError(what, EXIT.usage);
  }
  const wrong = hosts.find((host) => isIP(host) === 0 && !HOST_NAME.test(host));
  if (wrong !== undefined) {
    const what = "expected a name or an IP address without a port";
    throw new CommandError(`--host: ${what}, got "${wrong}"`, EXIT.usage);
  }
  // The library that writes certificates would cut such an address short.
  const dotted = hosts.find((host) => isIP(host) === 6 && host.includes("."));
  if (dotted !== undefined)
    throw new CommandError(`--host: write "${dotted}" as IPv4, or without dots`, EXIT.usage);
  return hosts;
}

/** The names and addresses in a certificate that clients dial. None if there is no certificate. */
export function hostsIn(file: string): readonly string[] {
  if (!existsSync(file)) return [];
  const names = certificatesIn(file)[0]?.subjectAltName ?? "";
  return names
    .split(", ")
    .map((name) => name.replace(/^(DNS|IP Address):/, ""))
    .filter((name) => name !== "" && !name.endsWith(PEER_SUFFIX));
}

/** Whether the ca.pem beside this file lists its certificate as revoked. */
export function isRevoked(file: string): boolean {
  const caFile = certificateFiles(path.dirname(file), AUTHORITY_BASE).cert;
  if (!existsSync(file) || !existsSync(caFile)) return false;
  const revoked = readRevoked(readBytes(caFile, "certs"));
  return revoked.size > 0 && revoked.has(certificatesIn(file)[0]?.serialNumber ?? "");
}

function daysOf(flag: string, text: string | undefined, otherwise: number): number {
  if (text === undefined) return otherwise;
  const days = Number(text);
  if (!Number.isInteger(days) || days < 1 || days > 3650) {
    throw new CommandError(`${flag}: expected 1 to 3650, got "${text}"`, EXIT.usage);
  }
  return days;
}

function print(flags: CertsFlags, files: { cert: string; key: string }): Promise<void> {
  return printResult(flags, files, [files.cert, `${files.key}  (keep it secret)`]);
}

interface Shown extends CertificateExpiry {
  readonly file: string;
  readonly issuer: string;
  /** The authority's name and key, as agents log it when they refuse a certificate. */
  readonly authority: string;
  /** What the certificate may be used for. */
  readonly use: string;
  readonly isRevoked?: true;
  /** Absent while it is valid for long enough. */
  readonly remedy?: string;
}

/** Lists certificates. Throws a CommandError if one has expired or expires soon, for scripts. */
export async function runCertsShow(files: readonly string[], flags: CertsFlags): Promise<void> {
  const within = flags.within === undefined ? null : daysOf("--within", flags.within, 0);
  const isDirectory = (file: string) => statSync(file, { throwIfNoEntry: false })?.isDirectory();
  const named =
    files.length > 0
      ? files.flatMap((file) => (isDirectory(file) === true ? pemFilesIn(file) : [file]))
      : pemFilesIn(flags.dir);
  const shown = named.flatMap((file) => showFile(file, within));
  await printResult(flags, shown, shown.map(describe));
  const bad = shown.filter(({ state }) => state !== "valid");
  if (bad.length > 0) {
    throw new CommandError(
      bad.map(({ file, name, state, remedy }) => `${file}: ${name}: ${state}; ${remedy}`),
    );
  }
}

/** Private keys are PEM files, too, and are left out. */
function pemFilesIn(directory: string): string[] {
  let names: string[];
  try {
    names = readdirSync(directory);
  } catch (error) {
    const why = whyUnreadable(directory, error);
    throw new CommandError(`cannot read ${directory}: ${why}`, EXIT.usage);
  }
  const found = names.filter((name) => name.endsWith(".pem") && !name.endsWith("-key.pem"));
  if (found.length === 0) {
    throw new CommandError(`no certificates (*.pem) in ${directory}`, EXIT.usage);
  }
  return found.toSorted().map((name) => path.join(directory, name));
}

function showFile(file: string, within: number | null): Shown[] {
  return certificatesIn(file).map((certificate) => {
    const issuer = commonNameIn(certificate.issuer) ?? certificate.issuer;
    const expiry = expiryOf(certificate, Date.now(), within);
    const authority = certificate.ca
      ? authorityOf(expiry.name, certificate)
      : signerOf(issuer, certificate);
    const revoked = !certificate.ca && isRevoked(file) && { isRevoked: true as const };
    const shown = { file, ...expiry, issuer, authority, use: useOf(certificate), ...revoked };
    return expiry.state === "valid" ? shown : { ...shown, remedy: howToRenew(certificate) };
  });
}

export function certificatesIn(file: string): readonly X509Certificate[] {
  const bytes = readBytes(file, "certs");
  try {
    return readCertificates(bytes);
  } catch (error) {
    throw new CommandError(`${file}: ${describeError(error)}`);
  }
}

const CLIENT_AUTH = "1.3.6.1.5.5.7.3.2";

function useOf(certificate: X509Certificate): string {
  if (certificate.ca) return "authority";
  // A certificate without the extension may be used for everything.
  const usages = certificate.keyUsage ?? [SERVER_AUTH, CLIENT_AUTH];
  const roles = [
    ...(usages.includes(SERVER_AUTH) ? ["server"] : []),
    ...(usages.includes(CLIENT_AUTH) ? ["client"] : []),
  ];
  const names = certificate.subjectAltName;
  return `${roles.join("+") || "no use"}${names === undefined ? "" : ` for ${names}`}`;
}

function describe(shown: Shown): string {
  const { file, name, notAfter, daysLeft, state, use, authority } = shown;
  const day = notAfter.slice(0, 10);
  const left = daysLeft < 0 ? `expired ${-daysLeft} days ago` : `${daysLeft} days left`;
  const text = `${file}  ${name}  ${use}  by ${authority}  until ${day}, ${left}`;
  if (shown.isRevoked) return paint("red", `${text}: revoked`, process.stdout);
  if (state === "valid") return text;
  return paint(state === "expired" ? "red" : "yellow", `${text}: ${state}`, process.stdout);
}
