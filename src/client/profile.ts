// Reads .cairn/profile.yaml: the addresses of a cluster, and the certificates of its clients.
// `cairn dev` writes the file. It is searched for in the working directory and above, like .git.

import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

import { splitHostPort } from "../base/address.ts";
import type { ClientCredentials } from "./connection/channel.ts";
import { CairnError } from "./errors.ts";

export const PROFILE_PATH: string = path.join(".cairn", "profile.yaml");

export interface Profile {
  /** host:port of each member, by name. */
  readonly addresses: Readonly<Record<string, string>>;
  /** The file of the members' authority; an absolute path once the profile is read. */
  readonly ca: string;
  /** The files of client certificates by subject; absolute paths once the profile is read. */
  readonly subjects: Readonly<Record<string, { readonly cert: string; readonly key: string }>>;
  /** The default subject. */
  readonly as: string;
}

export interface ProfileOptions {
  /**
   * The profile to read. Default: the file that the environment variable CAIRN_PROFILE names, or
   * else `.cairn/profile.yaml` in the working directory or the nearest one above.
   */
  readonly file?: string;
  /** The subject to connect as. Default: that of the profile, which is "root" after `cairn dev`. */
  readonly as?: string;
}

/**
 * The addresses and certificates of a profile, for `connect`. Certificates are read again for each
 * new connection.
 */
export function fromProfile(options: ProfileOptions = {}): {
  readonly addresses: readonly string[];
  readonly credentials: () => ClientCredentials;
} {
  const file = options.file ?? profileFile();
  if (file === null) {
    const where = `no ${PROFILE_PATH} in ${process.cwd()} or above`;
    throw new CairnError("malformed", `${where}: start a cluster with \`cairn dev\``);
  }
  const { addresses, ca, subjects, as } = readProfile(file);
  const subject = options.as ?? as;
  const own = subjects[subject];
  if (own === undefined) {
    const known = Object.keys(subjects).join(", ");
    throw new CairnError("malformed", `no subject "${subject}" in ${file}, it has ${known}`);
  }
  const credentials = () => {
    return { cert: readFileSync(own.cert), key: readFileSync(own.key), ca: readFileSync(ca) };
  };
  // Throws now if the files cannot be read.
  credentials();
  return { addresses: Object.values(addresses), credentials };
}

/** The file that CAIRN_PROFILE names, else the nearest one; null when there is none. */
export function profileFile(): string | null {
  const { CAIRN_PROFILE: named = "" } = process.env;
  return named === "" ? findProfile(process.cwd()) : named;
}

/** The nearest profile at or above `directory`, or null. */
function findProfile(directory: string): string | null {
  for (let at = path.resolve(directory); ; at = path.dirname(at)) {
    const file = path.join(at, PROFILE_PATH);
    if (existsSync(file)) return file;
    if (at === path.dirname(at)) return null;
  }
}

/** Reads a profile; relative file names in it are relative to its own folder. */
export function readProfile(file: string): Profile {
  const folder = path.dirname(path.resolve(file));
  const absolute = (name: string) => path.resolve(folder, name);
  const profile = parseProfile(file);
  const subjects = Object.entries(profile.subjects).map(([subject, { cert, key }]) => {
    return [subject, { cert: absolute(cert), key: absolute(key) }] as const;
  });
  return { ...profile, ca: absolute(profile.ca), subjects: Object.fromEntries(subjects) };
}

/** PERF: loaded only when a profile is read, because it takes as long as all other modules. */
function libraries() {
  const require = createRequire(import.meta.url);
  const { z } = require("zod") as typeof import("zod");
  return { yaml: require("yaml") as typeof import("yaml"), z };
}

function parseProfile(file: string): Profile {
  const { yaml, z } = libraries();
  const address = z
    .string()
    .refine((value) => (splitHostPort(value, 0)?.port ?? 0) > 0, { error: "expected host:port" });
  const schema = z.strictObject({
    addresses: z.record(z.string(), address),
    ca: z.string(),
    subjects: z.record(z.string(), z.strictObject({ cert: z.string(), key: z.string() })),
    as: z.string(),
  });
  let content: unknown;
  try {
    content = yaml.parse(readFileSync(file, "utf8"));
  } catch (error) {
    const why = error instanceof Error ? (error.message.split("\n")[0] ?? "") : String(error);
    throw new CairnError("malformed", `profile: cannot read ${file}: ${why}`);
  }
  const parsed = schema.safeParse(content);
  if (parsed.success) return parsed.data;
  const lines = parsed.error.issues.map((issue) => {
    return `profile: ${issue.path.join(".") || "file"}: ${issue.message} (${file})`;
  });
  throw new CairnError("malformed", lines.join("\n"));
}
