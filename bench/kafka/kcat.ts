// librdkafka, through the program kcat, with the certificates of a local cluster.

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import type { Readable, Writable } from "node:stream";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../src/agent/security/certificate-files.ts";
import { certificateFolder } from "../../src/cli/dev/local-cluster.ts";
import type { Properties } from "./brokers.ts";

export type KcatProcess = ChildProcessByStdio<Writable, Readable, null>;

export class Kcat {
  readonly #settings: Properties;

  constructor(addresses: readonly string[], folder: string) {
    const certificates = certificateFolder(folder);
    const { key, cert } = certificateFiles(certificates, clientBase("root"));
    this.#settings = {
      "bootstrap.servers": addresses.join(),
      "security.protocol": "ssl",
      "ssl.ca.location": certificateFiles(certificates, AUTHORITY_BASE).cert,
      "ssl.certificate.location": cert,
      "ssl.key.location": key,
    };
  }

  start(words: readonly string[], more: Properties): KcatProcess {
    const settings = Object.entries({ ...this.#settings, ...more });
    const flags = settings.flatMap(([name, value]) => ["-X", `${name}=${value}`]);
    return spawn("kcat", ["-q", ...flags, ...words], { stdio: ["pipe", "pipe", "inherit"] });
  }

  /** Reads a topic once, with checksums and without librdkafka's pauses. Returns the number of records. */
  async read(topic: string): Promise<number> {
    const settings = {
      "check.crcs": true,
      "fetch.wait.max.ms": 1,
      "queued.min.messages": 10_000_000,
    };
    const child = this.start(["-C", "-t", topic, "-e", "-f", "."], settings);
    let count = 0;
    child.stdout.on("data", ({ length }: Buffer) => {
      count += length;
    });
    await succeeds(child);
    return count;
  }
}

export async function succeeds(child: KcatProcess): Promise<void> {
  const [code, signal] = await once(child, "close");
  if (code !== 0) throw new Error(`kcat has ended with ${code ?? signal}`);
}
