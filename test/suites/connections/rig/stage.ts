// Starts the agents, programs and proxies of one test, and ends them afterwards. Each test has its own,
// so that tests which wait for timeouts can run side by side.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, type TestContext } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../../src/client/client.ts";
import { type Pems, TestCertificates } from "../../../api/service/test-certificates.ts";
import { repository } from "../../e2e/program.ts";
import { BreakingProxy } from "./proxy.ts";
import { type Environment, PROGRAMS, Subject } from "./subject.ts";

/** Not the bundle, because the probe imports the classes of the pools. */
export const MAIN: string = path.join(repository, "dist/src/main.js");

export type Security = "plaintext" | "TLS" | "TLS and a password" | "a keyring";

const certificates = await TestCertificates.create();
afterAll(() => certificates.remove());
export const CERTS_FLAG: string = `--certs-dir=${certificates.directory}`;
export const CA_FILE: string = path.join(certificates.directory, "ca.pem");
export const SERVER_PEMS: Pems = await certificates.node("n1");
await certificates.node("n2");
const ROOT = await certificates.client("root");

export class Stage {
  readonly security: Security;
  readonly folder: string = mkdtempSync(path.join(tmpdir(), "connections-"));
  /** Those of the subject root; null without TLS. */
  readonly pems: Pems | null;
  readonly #onFinished: TestContext["onTestFinished"];

  constructor({ onTestFinished }: TestContext, security: Security) {
    this.security = security;
    this.pems = security.startsWith("TLS") ? ROOT : null;
    this.#onFinished = onTestFinished;
    this.atEnd(() => rmSync(this.folder, { recursive: true, force: true }));
  }

  /** The last one runs first. */
  atEnd(end: () => unknown): void {
    this.#onFinished(async () => void (await end()));
  }

  /** Without a target, it leads to a free port. */
  async proxy(target?: number): Promise<BreakingProxy> {
    const proxy = await BreakingProxy.open(target ?? (await freePort()));
    this.atEnd(() => proxy.close());
    return proxy;
  }

  /** Resolves when the program has printed `ready`. */
  async start(args: readonly string[], ready: RegExp, env: Environment = {}): Promise<Subject> {
    const subject = new Subject(args, this.folder, env);
    this.atEnd(() => subject.kill());
    await subject.says(ready);
    return subject;
  }

  /** Starts a file of the folder programs. */
  program(file: string, options: object, env?: Environment): Promise<Subject> {
    return this.start([path.join(PROGRAMS, file), JSON.stringify(options)], /ready/, env);
  }

  agent(name: string, port: number, flags: readonly string[]): Promise<Subject> {
    const own = [`--node-name=${name}`, `--data-dir=${name}`, `--rpc-port=${port}`];
    const shared = [
      "--allow-everyone",
      "--limits=idle-ms=60000,request-ms=60000",
      ...(this.pems === null ? [] : [CERTS_FLAG]),
    ];
    return this.start([MAIN, "agent", ...own, ...shared, ...flags], /"serving"/);
  }

  /** Runs `work` with a client in the test's own process. */
  async withClient<Result>(
    port: number,
    work: (client: CairnClient) => Promise<Result>,
  ): Promise<Result> {
    const credentials = this.pems === null ? {} : { credentials: this.pems };
    const client = connect({
      addresses: [`127.0.0.1:${port}`],
      timeoutMs: 120_000,
      ...credentials,
    });
    try {
      return await work(client);
    } finally {
      client.close();
    }
  }
}

export async function freePort(): Promise<number> {
  const [port = 0] = await findFreePorts(1);
  return port;
}
