// `cairn certs revoke`: lists certificates as revoked in ca.pem.

import type { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
  peerBase,
  serverBase,
} from "../../agent/security/certificate-files.ts";
import { commonNameIn } from "../../client/connection/pem-certificates.ts";
import { readRevoked, writeRevoked } from "../../client/connection/revocations.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { printNote, printResult } from "../../terminal/terminal.ts";
import { readBytes } from "../../terminal/text-file.ts";
import { type CertsFlags, certificatesIn } from "./certs.ts";
import { listCopies } from "./issued-certificates.ts";

interface RevokeFlags extends CertsFlags {
  readonly all?: boolean;
  readonly replaced?: boolean;
}

interface Found {
  readonly file: string;
  readonly name: string;
  readonly certificate: X509Certificate;
}

export async function runCertsRevoke(target: string, flags: RevokeFlags): Promise<void> {
  const caFile = certificateFiles(flags.dir, AUTHORITY_BASE).cert;
  const authorities = certificatesIn(caFile);
  const isOurs = ({ certificate }: Found): boolean =>
    authorities.some((authority) => certificate.verify(authority.publicKey));
  const isFile = /\/|\.(pem|crt)$/.test(target);
  if ((flags.all && flags.replaced) || (isFile && (flags.all || flags.replaced)))
    throw new CommandError("give a file, or a name with either --all or --replaced", EXIT.usage);
  const chosen = (isFile ? [readFound(target)] : findByName(target, flags)).filter(isOurs);
  if (chosen.length === 0) {
    const what = flags.replaced ? "replaced certificate" : "certificate";
    throw new CommandError(
      `${target}: found no ${what} that ${caFile} has signed; \`cairn certs show\` lists the names`,
      EXIT.usage,
    );
  }
  const ca = readBytes(caFile, "certs");
  const before = readRevoked(ca);
  const added = chosen.filter(({ certificate }) => !before.has(certificate.serialNumber));
  if (added.length > 0 && chosen.length > 1 && !flags.all && !flags.replaced) {
    const choice = "add --all, or --replaced to keep the current one, or give one of these files";
    const files = chosen.map(({ file, certificate }) => {
      const state = before.has(certificate.serialNumber) ? "revoked" : "valid";
      return `${file}  from ${certificate.validFrom}  ${state}`;
    });
    throw new CommandError([`${target} has several certificates: ${choice}`, ...files], EXIT.usage);
  }
  const lines = added.map(({ certificate, name }) => writeRevoked(certificate.serialNumber, name));
  const content = Buffer.concat([ca, Buffer.from(["\n", ...lines].join(""))]);
  if (lines.length > 0) await replaceFiles({ file: caFile, content, mode: 0o644 });
  if (!isFile && listCopies(caFile).length === 0) {
    const why = `${flags.dir} has no record of certificates that 0.7 or another program has replaced`;
    printNote(`warning: ${why}; revoke those by their files`);
  }
  const revoked = chosen.map(({ file, name, certificate }) => {
    return { file, name, serial: certificate.serialNumber };
  });
  await printResult(flags, { ca: caFile, revoked }, [
    ...revoked.map(({ file, name, serial }) => `revoked ${name}, serial ${serial} (${file})`),
    "The nodes do not know that yet. The next steps:",
    "- If its owner still needs a certificate, create one with --renew.",
    `- Copy ${caFile} over the ca.pem of every node; after \`cairn init\`, repeat that and unpack the bundles. Agents need no restart.`,
    "- Run `cairn doctor`, which says whether the members' files differ.",
  ]);
}

/** Each certificate once, by its current file if it has one. */
function findByName(name: string, { dir, replaced }: RevokeFlags): Found[] {
  const bases = [name, clientBase(name), serverBase(name), peerBase(name)];
  const files = bases.map((base) => certificateFiles(dir, base).cert);
  const current = files.filter((file) => existsSync(file)).map(readFound);
  const older = files
    .flatMap(listCopies)
    .map(readFound)
    .filter(
      (copy) => !current.some(({ certificate }) => certificate.raw.equals(copy.certificate.raw)),
    );
  return replaced ? older : [...current, ...older];
}

function readFound(file: string): Found {
  const certificate = certificatesIn(file).find(({ ca }) => !ca);
  if (certificate !== undefined)
    return { file, name: commonNameIn(certificate.subject) ?? "unnamed", certificate };
  const how = "replace it instead (docs/operate/security.md#rotation)";
  throw new CommandError(`${file}: an authority cannot be revoked: ${how}`, EXIT.usage);
}
