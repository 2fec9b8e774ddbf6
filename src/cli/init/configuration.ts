// The file cairn.yaml in the folder of `cairn init`. Edits keep the operator's settings and comments.
// Its paths are relative, so commands can use it in that folder. Each bundle gets them below /etc/cairn.

import { existsSync } from "node:fs";
import path from "node:path";
import { type Document, isMap, parseDocument } from "yaml";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import { type AgentConfig, loadAgentConfig } from "../../agent/config/config.ts";
import { GivenSettings } from "../../agent/config/given-settings.ts";
import { bracketed, refusalOfName, splitAddress } from "../../agent/config/member-names.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { timeOf } from "../../terminal/notation/topic-settings.ts";
import { readText } from "../../terminal/text-file.ts";
import { checkCertificateName } from "../security/certificate-authority.ts";
import { hostsOf } from "../security/certs.ts";

export const CONFIG_FILE = "cairn.yaml";
export const CERTS_DIR = "certs";
/** Where a machine has the content of its bundle. */
export const INSTALLED = "/etc/cairn";
/** The data directories of the unit and of the image. */
export const DATA_DIRS = { systemd: "/var/lib/cairn", compose: "/data/cairn" } as const;
/** The value of --backup-to that declines backups. */
export const NO_BACKUPS = "none";
const PORT = 8400;

const TEMPLATE = `# The settings of all nodes: see \`cairn docs settings\`. After a change, run \`cairn init\` for new bundles.
peers: ""
certs-dir: ${CERTS_DIR}
require-prepared: true
password-login: true
kafka-listeners: SASL_SSL://0.0.0.0:9092
metrics-addr: 127.0.0.1:9464
`;

export interface InitConfigFlags {
  readonly backupTo?: string;
  readonly s3Endpoint?: string;
  readonly retention?: string;
  readonly metricsAddr?: string;
}

export interface InitNode {
  readonly name: string;
  readonly address: string;
  /** For its certificate. */
  readonly hosts: readonly string[];
}

export class InitConfiguration {
  readonly nodes: InitNode[];
  /** Null if there was no file. */
  readonly #text: string | null;
  readonly #document: Document;

  private constructor(text: string | null, nodes: InitNode[]) {
    this.#text = text;
    this.#document = parseDocument(text ?? TEMPLATE);
    this.nodes = nodes;
    // A file that was written for the machines has their paths.
    for (const [key, file] of this.#paths)
      if (file.startsWith(`${INSTALLED}/`)) this.set(key, path.relative(INSTALLED, file));
  }

  static read(): InitConfiguration {
    if (!existsSync(CONFIG_FILE)) return new InitConfiguration(null, []);
    const own = { "config-file": CONFIG_FILE, "node-name": "any" };
    const { values, problems } = new GivenSettings(own, {}, (key) => `--${key}`);
    if (values.peers === null) problems.push(`${CONFIG_FILE} has no peers: use an empty folder`);
    if (problems.length > 0) throw new CommandError(problems, EXIT.usage);
    const nodes = (values.peers ?? []).map(({ id, address }) => nodeOf(`${id}=${address}`));
    const config = new InitConfiguration(readText(CONFIG_FILE, "init"), nodes);
    if (config.get("node-name") === undefined && config.get("certs-dir") === CERTS_DIR)
      return config;
    const what = `${CONFIG_FILE} is the copy of one machine, or was not written by this command`;
    throw new CommandError(`${what}: go to the folder with the bundles`, EXIT.usage);
  }

  get isNew(): boolean {
    return this.#text === null;
  }

  /** The files and folders of this folder that a node needs besides its certificates, by setting. */
  get files(): ReadonlyMap<string, string> {
    return new Map(
      this.#paths.filter(([key, file]) => key !== "certs-dir" && !path.isAbsolute(file)),
    );
  }

  get #paths(): [key: string, file: string][] {
    const { contents } = this.#document;
    return (isMap(contents) ? contents.items : []).flatMap((item) => {
      const key = String(item.key);
      const file = this.get(key);
      const isPath = /-(file|dir)$/.test(key) && key !== "data-dir" && typeof file === "string";
      return isPath ? [[key, file]] : [];
    });
  }

  get(key: string): unknown {
    return this.#document.get(key);
  }

  set(key: string, value: string): void {
    this.#document.set(key, value);
  }

  /** Returns the nodes that are new. A known one gets the typed hosts, and keeps its port by default. */
  addNodes(typed: readonly string[]): InitNode[] {
    const added: InitNode[] = [];
    const peers = (): string => this.nodes.map(({ name, address }) => `${name}=${address}`).join();
    const before = peers();
    const names = new Set<string>();
    for (const text of typed) {
      const known = this.nodes.find(({ name }) => text.startsWith(`${name}=`));
      const node = nodeOf(text, known && splitAddress(known.address)?.port);
      if (names.has(node.name)) throw new CommandError(`${node.name} is named twice`, EXIT.usage);
      names.add(node.name);
      if (known === undefined) added.push(node);
      else this.nodes[this.nodes.indexOf(known)] = node;
    }
    this.nodes.push(...added);
    if (peers() !== before) this.set("peers", peers());
    return added;
  }

  apply({ retention, backupTo, s3Endpoint, metricsAddr }: InitConfigFlags): void {
    if (retention !== undefined && retention !== this.get("topic-retention-ms")) {
      timeOf("--retention", retention);
      const how = `change it with \`cairn settings set topic-retention-ms=${retention}\``;
      if (!this.isNew)
        throw new CommandError(`--retention: it is only for a new cluster; ${how}`, EXIT.usage);
      this.set("topic-retention-ms", retention);
    }
    if (metricsAddr !== undefined) this.set("metrics-addr", metricsAddr);
    if (s3Endpoint !== undefined) this.set("s3-endpoint", s3Endpoint);
    const isFirst = this.get("backup-to") === undefined;
    if (backupTo === undefined || (backupTo === NO_BACKUPS && isFirst)) return;
    if (!backupTo.startsWith("s3://"))
      throw new CommandError(
        `--backup-to: expected s3://bucket/path, got "${backupTo}"`,
        EXIT.usage,
      );
    this.set("backup-to", backupTo);
    if (isFirst) this.set("backup-every", "1h");
    if (isFirst) this.set("backup-keep", "30d");
  }

  agentConfigOf(name: string): AgentConfig {
    const flags = { "data-dir": DATA_DIRS.systemd, ...this.#document.toJS(), "node-name": name };
    return loadAgentConfig(flags, {});
  }

  /** Throws what an agent would say about these settings. */
  check(): void {
    for (const { name } of this.nodes) this.agentConfigOf(name);
    const outside = [...this.files].find(([, file]) => path.normalize(file).startsWith(".."));
    if (outside !== undefined)
      throw new CommandError(
        `${outside[0]}: a bundle can only have files of this folder`,
        EXIT.usage,
      );
  }

  /** False if nothing has changed. */
  async write(): Promise<boolean> {
    const content = this.#document.toString({ lineWidth: 0 });
    if (content === this.#text) return false;
    await replaceFiles({ file: CONFIG_FILE, content, mode: 0o600 });
    return true;
  }

  /** The file as one machine gets it. */
  textFor(name: string): string {
    const copy = this.#document.clone();
    for (const [key, file] of this.#paths) copy.set(key, path.posix.resolve(INSTALLED, file));
    copy.set("node-name", name);
    const head =
      "# The next bundle replaces this copy. Edit the file in the folder of `cairn init`.";
    return `${head}\n${copy.toString({ lineWidth: 0 })}`;
  }
}

/** Reads NAME=HOST, perhaps with a port, and with further hosts for the certificate after commas. */
function nodeOf(text: string, defaultPort = PORT): InitNode {
  const [, name = "", first = "", more = ""] = /^([^=]+)=([^,]+)(?:,(.+))?$/.exec(text) ?? [];
  if (name === "")
    throw new CommandError(`expected NAME=HOST, such as n1=10.0.0.1, got "${text}"`, EXIT.usage);
  const wrong = refusalOfName(name);
  if (wrong !== null) throw new CommandError(`${text}: ${wrong}`, EXIT.usage);
  checkCertificateName("node name", name);
  const { host, port } = splitAddress(first) ?? { host: first, port: defaultPort };
  const hosts = hostsOf({ dir: CERTS_DIR, host: [host, more] }, name);
  return { name, address: `${bracketed(`${hosts[0]}`)}:${port}`, hosts };
}
