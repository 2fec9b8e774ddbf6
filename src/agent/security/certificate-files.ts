// The names of certificate files.

import path from "node:path";

/** A certificate and its key: `<base>.pem` and `<base>-key.pem`. */
export interface CertificateFiles {
  readonly cert: string;
  readonly key: string;
}

export function certificateFiles(directory: string, base: string): CertificateFiles {
  return {
    cert: path.join(directory, `${base}.pem`),
    key: path.join(directory, `${base}-key.pem`),
  };
}

export const AUTHORITY_BASE = "ca";

/** The certificate of a client: the subject "root" has root-client.pem. */
export function clientBase(subject: string): string {
  return `${subject}-client`;
}

/** A node's certificate for clients only. `peerBase` is the one for peers only. */
export function serverBase(nodeName: string): string {
  return `${nodeName}-server`;
}

export function peerBase(nodeName: string): string {
  return `${nodeName}-peer`;
}
