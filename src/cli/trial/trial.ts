// Restores a backup into a temporary folder, and serves it from a node in this process. The node has no
// backup-to, applies no retention, cannot write to its object store, and only this process has a certificate for it.

import { randomUUID } from "node:crypto";
import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { freeBytesAt } from "../../adapters/disk/free-space.ts";
import { chooseIndex } from "../../adapters/disk/index-maps.ts";
import { findFreePorts } from "../../adapters/sockets/free-ports.ts";
import { loadAgentConfig } from "../../agent/config/config.ts";
import { NodeAssembly } from "../../agent/node-assembly.ts";
import { AUTHORITY_BASE, certificateFiles } from "../../agent/security/certificate-files.ts";
import { readTlsFiles, type TlsPems } from "../../agent/security/tls-files.ts";
import { mebibytes } from "../../backup/offline/log-files.ts";
import type { CairnClient } from "../../client/client.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { printNote } from "../../terminal/terminal.ts";
import { withClient } from "../connect.ts";
import {
  createAuthority,
  createClientCertificate,
  createNodeCertificate,
} from "../security/certificate-authority.ts";
import { openStore } from "../storage/offloaded.ts";
import { type Restored, type RestoreFlags, restore } from "../storage/restore.ts";
import { watchRoom } from "./room-watch.ts";
import { createTrialFolder } from "./trial-folder.ts";

export interface TrialFlags extends RestoreFlags {
  /** Where the temporary folder is created. */
  readonly dir?: string;
}

const NAME = "trial";
const HOST = "127.0.0.1";
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP"] as const;
const REMOVAL = { recursive: true, force: true, maxRetries: 5 } as const;

export class Trial {
  /** Printed if a signal ends the command. */
  interruption = "interrupted; the temporary copy was removed";
  readonly #flags: TrialFlags;
  readonly #folder: string;
  #address = "";

  private constructor(flags: TrialFlags, folder: string) {
    this.#flags = flags;
    this.#folder = folder;
  }

  /** The folder has the records without their encryption, so it is removed also after a signal. */
  static async run<Result>(
    flags: TrialFlags,
    use: (trial: Trial) => Promise<Result>,
  ): Promise<Result> {
    const { folder, lock } = await createTrialFolder(flags.dir ?? tmpdir());
    const trial = new Trial(flags, folder);
    const remove = (): void => rmSync(trial.#folder, REMOVAL);
    const interrupt = (): never => {
      printNote(`cairn: ${trial.interruption}`);
      process.exit(EXIT.interrupted);
    };
    process.on("exit", remove);
    for (const signal of SIGNALS) process.on(signal, interrupt);
    const endWatch = watchRoom(
      () => freeBytesAt(trial.#folder),
      (freeBytes) => {
        const where = `${path.dirname(trial.#folder)} has only ${mebibytes(freeBytes)} free`;
        printNote(
          `cairn: ${where}, which a running node may need: add space, or choose another place with --dir`,
        );
        printNote(`cairn: ${trial.interruption}`);
        process.exit(EXIT.failed);
      },
    );
    try {
      return await use(trial);
    } finally {
      endWatch();
      remove();
      await lock.release();
      process.off("exit", remove);
      for (const signal of SIGNALS) process.off(signal, interrupt);
    }
  }

  get #dataDir(): string {
    return path.join(this.#folder, "data");
  }

  /** Replaces the copy that an earlier call has made. */
  async restore(from: string, until: string | undefined): Promise<Restored> {
    rmSync(this.#dataDir, REMOVAL);
    this.#address = `${HOST}:${(await findFreePorts(1))[0]}`;
    const { until: _, ...flags } = this.#flags;
    // Skips no offsets, because nothing is appended to a trial.
    const own = { nodeName: NAME, address: this.#address, production: false, offsetGap: "0" };
    return restore(from, this.#dataDir, { ...flags, ...own, ...(until && { until }) });
  }

  /** Runs the node on the restored log while `use` does. */
  async serve<Result>(
    { objects }: Restored,
    use: (client: CairnClient) => Promise<Result>,
  ): Promise<Result> {
    const { ofNode, ofClient } = await this.#createCertificates();
    const offloadTo = objects && (this.#flags.offloadTo ?? objects.address);
    const settings = {
      "node-name": NAME,
      "data-dir": this.#dataDir,
      "certs-dir": this.#certsDir,
      peers: `${NAME}=${this.#address}`,
      ...(offloadTo && { "offload-to": offloadTo }),
    };
    // The environment may have production's settings.
    const config = loadAgentConfig(settings, {});
    const node = new NodeAssembly(config, {
      serverTls: ofNode,
      peerTls: ofNode,
      authorizer: { allows: () => true },
      anonymousSubject: null,
      telemetry: { notice: () => undefined },
      index: chooseIndex("file").maps,
      machine: null,
      store: offloadTo === null ? null : await openStore(offloadTo, "--offload-to", this.#flags),
      watchers: [],
      measured: (disk) => disk,
      recorder: null,
      overrides: { ignoresRetention: true },
    });
    await node.listen();
    await node.servers.listen();
    node.host.start();
    try {
      if (!(await node.untilServing())) {
        const end = await node.stopped;
        throw new CommandError(`a node cannot start from it${"why" in end ? `: ${end.why}` : ""}`);
      }
      const target = { addresses: [this.#address], credentials: ofClient, from: "(the copy)" };
      return await withClient(target, {}, use);
    } finally {
      await node.closeServers(0);
      await node.close();
    }
  }

  get #certsDir(): string {
    return path.join(this.#folder, "certs");
  }

  async #createCertificates(): Promise<{ readonly ofNode: TlsPems; readonly ofClient: TlsPems }> {
    const dir = this.#certsDir;
    rmSync(dir, REMOVAL);
    const authority = await createAuthority(dir, "Cairn trial");
    const ca = certificateFiles(dir, AUTHORITY_BASE).cert;
    const node = await createNodeCertificate(authority, dir, NAME, [HOST]);
    // The log's denials still count, and cannot name this subject.
    const client = await createClientCertificate(authority, dir, randomUUID());
    return {
      ofNode: readTlsFiles({ ...node, ca }, String),
      ofClient: readTlsFiles({ ...client, ca }, String),
    };
  }
}
