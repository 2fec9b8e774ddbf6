// Certificates for the tests of one file: an authority, a server at 127.0.0.1, and clients by name.

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { certificateFiles, clientBase } from "../../../src/agent/security/certificate-files.ts";
import {
  type Authority,
  createAuthority,
  createClientCertificate,
  createNodeCertificate,
} from "../../../src/cli/security/certificate-authority.ts";

export interface Pems {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

export class TestCertificates {
  readonly directory: string;
  readonly #authority: Authority;

  private constructor(directory: string, authority: Authority) {
    this.directory = directory;
    this.#authority = authority;
  }

  static async create(): Promise<TestCertificates> {
    const directory = mkdtempSync(join(tmpdir(), "cairn-certificates-"));
    return new TestCertificates(directory, await createAuthority(directory, "Test CA"));
  }

  server(host = "127.0.0.1"): Promise<Pems> {
    return this.node(host === "127.0.0.1" ? "server" : `server-${host}`, host);
  }

  async node(name: string, host = "127.0.0.1"): Promise<Pems> {
    await createNodeCertificate(this.#authority, this.directory, name, [host]);
    return this.pemsOf(name);
  }

  async client(subject: string): Promise<Pems> {
    await createClientCertificate(this.#authority, this.directory, subject);
    return this.pemsOf(clientBase(subject));
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }

  /** Of whoever was made under that name, a node perhaps. */
  pemsOf(base: string): Pems {
    const { cert, key } = certificateFiles(this.directory, base);
    const ca = certificateFiles(this.directory, "ca").cert;
    return { cert: readFileSync(cert), key: readFileSync(key), ca: readFileSync(ca) };
  }
}
