// The tar file with all that one machine needs. It has its owners and modes, so root only unpacks it.
//
//   for systemd, unpacked in /etc         cairn/cairn.yaml, cairn/certs/...
//   for Compose, unpacked in any folder   compose.yaml, data/, etc/cairn.yaml, etc/certs/...

import { readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { buffer } from "node:stream/consumers";
import tar, { type Header } from "tar-stream";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import {
  AUTHORITY_BASE,
  certificateFiles,
  clientBase,
} from "../../agent/security/certificate-files.ts";
import { PROFILE_PATH } from "../../client/profile.ts";
import { CERTS_DIR, CONFIG_FILE, INSTALLED, type InitConfiguration } from "./configuration.ts";

export const COMPOSE_FILE = "compose.yaml";

/** The image's user. */
const IN_CONTAINER = { uid: 10001, gid: 10001 };
/** The unit's group. `tar` looks the names up on the machine. */
const UNDER_SYSTEMD = { uid: 0, gid: 0, uname: "root", gname: "cairn" };

export function composeText(environment: NodeJS.ProcessEnv): string {
  const region = environment["AWS_REGION"];
  return `services:
  cairn:
    image: cairn
    command: [agent, --config-file, ${CONFIG_FILE}]
    working_dir: ${INSTALLED}
    # The empty variable replaces the image's, so that ${CONFIG_FILE} decides.
    environment: { CAIRN_METRICS_ADDR: ""${region ? `, AWS_REGION: ${JSON.stringify(region)}` : ""} }
    volumes: ["./etc:${INSTALLED}:ro", "./data:/data"]
    network_mode: host
    mem_limit: 256m
    restart: unless-stopped
    stop_grace_period: 30s
    logging: { driver: local }
`;
}

/** Returns the file's name. The authority's key and the other nodes' keys are never in it. */
export async function writeBundle(
  name: string,
  config: InitConfiguration,
  isCompose: boolean,
): Promise<string> {
  const [top, owner] = isCompose
    ? ["etc", IN_CONTAINER]
    : [path.basename(INSTALLED), UNDER_SYSTEMD];
  const keyPairOf = (base: string): string[] => Object.values(certificateFiles(CERTS_DIR, base));
  const files = new Set([
    certificateFiles(CERTS_DIR, AUTHORITY_BASE).cert,
    ...keyPairOf(name),
    ...[...config.files.values()].flatMap(filesIn),
    // Commands run in a second container.
    ...(isCompose ? [PROFILE_PATH, ...keyPairOf(clientBase("root"))] : []),
  ]);
  const pack = tar.pack();
  const packed = buffer(pack);
  const folders = new Set<string>();
  const addFolder = (folder: string): void => {
    if (folder === "." || folders.has(folder)) return;
    addFolder(path.dirname(folder));
    folders.add(folder);
    pack.entry({ name: `${folder}/`, type: "directory", mode: 0o750, ...owner });
  };
  const add = (header: Partial<Header> & { name: string }, content: Buffer | string): void => {
    addFolder(path.dirname(header.name));
    pack.entry({ mode: 0o640, ...header }, content);
  };
  add({ name: path.join(top, CONFIG_FILE), ...owner }, config.textFor(name));
  for (const file of files) add({ name: path.join(top, file), ...owner }, readFileSync(file));
  if (isCompose) {
    addFolder("data");
    add({ name: COMPOSE_FILE, mode: 0o644 }, readFileSync(COMPOSE_FILE));
  }
  pack.finalize();
  const file = `${name}.tar`;
  await replaceFiles({ file, content: await packed, mode: 0o600 });
  return file;
}

function filesIn(file: string): string[] {
  if (!statSync(file).isDirectory()) return [file];
  return readdirSync(file).flatMap((name) => filesIn(path.join(file, name)));
}
