// Chooses the volume in which a container keeps its records: the one that Kafka would have used. It
// stops where a start would hide records, lose them with the container, or drop mounted settings.

import { accessSync, constants, existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";
import { isEmptyDirectory } from "../../backup/offline/new-directory.ts";
import { isMarked } from "./mark.ts";

export interface Mount {
  /** Its path in the container. */
  readonly at: string;
  /** The engine made it for a VOLUME of the image, and `docker compose down` discards it. */
  readonly isAnonymous: boolean;
}

export interface Container {
  /** The folder that stands for `/`. */
  readonly root: string;
  readonly mounts: readonly Mount[];
  /** Throws the system's error unless this user may write to the folder. */
  checkWritable(folder: string): void;
}

export interface Choice {
  readonly dataDir: string;
  /** Why it is there. */
  readonly origin: string;
}

/** The image's own volume. */
export const OWN_VOLUME = "/data";
/** The data directory within a volume. Kafka refuses to start beside it, so a way back is noticed too. */
export const FOLDER = "cairn";

const SYSTEM =
  /^\/($|(proc|sys|dev|run|var\/run|usr|bin|sbin|lib\w*|opt\/cairn)(\/|$)|etc\/(hosts|hostname|resolv\.conf|localtime|timezone)$)/;
const SETTINGS =
  /\.(properties|conf|jks|p12)$|\/(config|secrets|certs)(\/|$)|^\/etc\/(kafka|redpanda)|initdb/;
const HARMLESS = /(log4j|jmx|prometheus)[^/]*$/;
/** Where the old images and their examples keep records. */
const KAFKA_PLACE =
  /^\/(var\/lib\/(kafka|kraft|redpanda)[\w-]*|bitnami|kafka|opt\/kafka\/data|tmp\/(kafka|kraft)[\w-]*)(\/|$)/;
const KAFKA_FILE = /^(meta\.properties|__cluster_metadata-0|\d{20}\.log|\d+-\d+-v1\.log)$/;
const UNSEARCHED = new Set([FOLDER, "lost+found", "node_modules", ".git"]);
const DEPTH_MAX = 5;

/** Reads the text of /proc/self/mountinfo. */
export function parseMounts(mountinfo: string): Mount[] {
  const plain = (text = "") =>
    text.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)));
  const mounts = mountinfo.split("\n").flatMap((line) => {
    const [source = "", at] = line.split(" ").slice(3, 5).map(plain);
    const isAnonymous = /\/[0-9a-f]{64}(\/_data)?$/.test(source);
    return at === undefined || SYSTEM.test(at) ? [] : { at, isAnonymous };
  });
  // A later mount covers an earlier one at the same path.
  return [...new Map(mounts.map((mount) => [mount.at, mount])).values()];
}

/** Null outside Cairn's image. */
export function findContainer(): Container | null {
  if (!existsSync("/opt/cairn") || !existsSync("/proc/self/mountinfo")) return null;
  const mounts = parseMounts(readFileSync("/proc/self/mountinfo", "utf8"));
  // Some engines ignore the image's VOLUME, but all keep its variables.
  const isImage =
    mounts.some(({ at }) => at === OWN_VOLUME) ||
    process.env["CAIRN_DATA_DIR"]?.startsWith(`${OWN_VOLUME}/`);
  return isImage ? { root: "/", mounts, checkWritable } : null;
}

/** Whether this is the data directory that the image sets, so that nobody has chosen it. */
export function isDefaultOf({ root }: Container, dataDir: string): boolean {
  return dataDir === path.join(root, OWN_VOLUME, FOLDER);
}

function checkWritable(folder: string): void {
  accessSync(folder, constants.R_OK | constants.W_OK | constants.X_OK);
}

export class Volumes {
  /** Each begins with the line to change. */
  readonly stops: string[] = [];
  readonly #container: Container;
  /** The mounted folders that may hold records. */
  readonly #folders: readonly Mount[];

  constructor(container: Container) {
    this.#container = container;
    this.#folders = container.mounts.filter(
      ({ at }) =>
        !SETTINGS.test(at) && statSync(this.#real(at), { throwIfNoEntry: false })?.isDirectory(),
    );
  }

  /**
   * Why an agent must not begin a log in this empty directory; null if it may. Unlike kafka-start, it
   * does not look for Kafka's volume.
   */
  whyNotNew(dataDir: string): string | null {
    if (!isDefaultOf(this.#container, dataDir)) return null;
    const hidden = this.#withLog.find(
      ({ at }) => KAFKA_PLACE.test(at) || isMarked(this.#real(at, FOLDER)),
    );
    if (hidden !== undefined)
      return `CAIRN_DATA_DIR: ${dataDir} is empty, and the records are in ${this.#real(hidden.at, FOLDER)}; set it to that`;
    const isKept = this.#folders.some(
      ({ at, isAnonymous }) => !isAnonymous && `${dataDir}/`.startsWith(`${this.#real(at)}/`),
    );
    const { at, isAnonymous } = this.#wanted([]);
    if (isKept || isAnonymous) return null;
    return `volumes: \`cairn agent\` does not use ${at}, so the records would go with the container; mount that volume at ${OWN_VOLUME}, or set CAIRN_DATA_DIR=${this.#real(at, FOLDER)}`;
  }

  get #withLog(): Mount[] {
    return this.#folders.filter(({ at }) => {
      const folder = this.#real(at, FOLDER);
      return existsSync(folder) && !isEmptyDirectory(folder);
    });
  }

  /** Stops at what the old broker has left in any mount: its settings and its records. */
  checkLeftovers(): void {
    // Bitnami's image also reads settings from its volume.
    const places = [...this.#container.mounts.map(({ at }) => at), "/bitnami/kafka/config"];
    for (const at of new Set(places)) {
      if (!SETTINGS.test(at) || HARMLESS.test(at) || isEmpty(this.#real(at))) continue;
      this.stops.push(
        `volumes: ${at} may hold settings or passwords, and Cairn does not read it; write the settings as variables, and delete the line`,
      );
    }
    for (const { at, isAnonymous } of this.#folders) {
      const found = this.#kafkaFileIn(at, DEPTH_MAX);
      if (found === null) continue;
      const remedy = isAnonymous
        ? "`docker compose down` discards that unnamed volume"
        : "mount a new volume there";
      this.stops.push(
        `volumes: ${at} has the old broker's data (${found}), which Cairn cannot read. To start empty, ${remedy}. To keep the records, see docs/build/moving.md`,
      );
    }
  }

  /** `logDirs` are the folders that Kafka was told to use. */
  choose(logDirs: readonly string[]): Choice {
    const wanted = this.#wanted(logDirs);
    const [kept, second] = this.#withLog;
    if (kept !== undefined && second !== undefined)
      this.stops.push(
        `volumes: ${kept.at} and ${second.at} each have a log of Cairn; mount only one`,
      );
    else if (kept?.isAnonymous && !wanted.isAnonymous)
      this.stops.push(
        `volumes: ${wanted.at} is new, and the records are in the unnamed volume ${kept.at}. Delete the line to keep them there, or discard them with \`docker compose down\``,
      );
    const { at, isAnonymous } = kept ?? wanted;
    this.#checkOwner(kept === undefined ? at : path.join(at, FOLDER));
    // A folder that only the old user can read may hide its records.
    for (const name of kept === undefined ? this.#foldersIn(at) : [])
      if (!UNSEARCHED.has(name) && !isReadable(this.#real(at, name)))
        this.#checkOwner(path.join(at, name));
    const origin = isAnonymous
      ? "no volume is mounted for the records, so they go with the container"
      : `the volume at ${at}`;
    return { dataDir: this.#real(at, FOLDER), origin };
  }

  #wanted(logDirs: readonly string[]): Mount {
    const named = this.#folders.filter(({ isAnonymous }) => !isAnonymous);
    const deepestFirst = named.toSorted((a, b) => b.at.length - a.at.length);
    const usual = deepestFirst.filter(({ at }) => KAFKA_PLACE.test(at));
    return (
      deepestFirst.find(({ at }) => logDirs.some((dir) => `${dir}/`.startsWith(`${at}/`))) ??
      usual.find(({ at }) => at.endsWith("/data")) ??
      usual[0] ??
      named.find(({ at }) => at === OWN_VOLUME) ?? { at: OWN_VOLUME, isAnonymous: true }
    );
  }

  #checkOwner(at: string): void {
    try {
      this.#container.checkWritable(this.#real(at));
    } catch (error) {
      const { uid, gid } = statSync(this.#real(at));
      this.stops.push(
        (error as NodeJS.ErrnoException).code === "EROFS"
          ? `volumes: ${at} is read-only; mount it without :ro`
          : `volumes: ${at} belongs to user ${uid}, so Cairn cannot write to it; add this line to the service: user: "${uid}:${gid}"`,
      );
    }
  }

  #kafkaFileIn(at: string, depth: number): string | null {
    const found = entriesOf(this.#real(at)).find(({ name }) => KAFKA_FILE.test(name));
    if (found !== undefined) return path.join(at, found.name);
    for (const name of depth > 0 ? this.#foldersIn(at) : []) {
      const below = path.join(at, name);
      const isMount = this.#container.mounts.some((mount) => mount.at === below);
      const file = isMount || UNSEARCHED.has(name) ? null : this.#kafkaFileIn(below, depth - 1);
      if (file !== null) return file;
    }
    return null;
  }

  #foldersIn(at: string): string[] {
    return entriesOf(this.#real(at)).flatMap((entry) => (entry.isDirectory() ? entry.name : []));
  }

  #real(...parts: string[]): string {
    return path.join(this.#container.root, ...parts);
  }
}

function entriesOf(folder: string) {
  try {
    return readdirSync(folder, { withFileTypes: true });
  } catch {
    return [];
  }
}

function isReadable(folder: string): boolean {
  try {
    accessSync(folder, constants.R_OK | constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** True for an empty folder and for nothing; false for a file. */
function isEmpty(place: string): boolean {
  try {
    return readdirSync(place).length === 0;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT";
  }
}
