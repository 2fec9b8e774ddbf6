// Keeps a copy of each certificate as issued/BASE/SERIAL.pem. A renewal replaces BASE.pem, but the
// old certificate stays valid, so `cairn certs revoke` must still find it.

import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import { makeDirectory, replaceFiles } from "../../adapters/disk/durable-files.ts";
import { readCertificates } from "../../client/connection/pem-certificates.ts";

/** Saves the copy of a certificate. `file` is its BASE.pem, and `pem` that file's current or next content. */
export async function keepCopy(file: string, pem: Buffer | string): Promise<void> {
  await makeDirectory(folderOf(file));
  for (const certificate of readCertificates(pem).slice(0, 1)) {
    const copy = path.join(folderOf(file), `${certificate.serialNumber}.pem`);
    await replaceFiles({ file: copy, content: certificate.toString(), mode: 0o644 });
  }
}

export function listCopies(file: string): string[] {
  const folder = folderOf(file);
  const names = existsSync(folder) ? readdirSync(folder) : [];
  return names.filter((name) => name.endsWith(".pem")).map((name) => path.join(folder, name));
}

function folderOf(file: string): string {
  return path.join(path.dirname(file), "issued", path.basename(file, ".pem"));
}
