// Reads and writes the profile of client commands. `cairn dev` and `cairn init` write it; src/client/profile.ts
// defines its format.

import path from "node:path";
import { makeDirectory, replaceFiles } from "../adapters/disk/durable-files.ts";
import { CairnError } from "../client/errors.ts";
import { type Profile, readProfile as readAsClient, type TlsProfile } from "../client/profile.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";

export function readProfile(file: string): Profile {
  try {
    return readAsClient(file);
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    throw new CommandError(error.message.split("\n"), EXIT.usage);
  }
}

/** Writes a profile atomically, next to its certificates. */
export async function writeProfile(file: string, profile: TlsProfile): Promise<void> {
  const folder = path.dirname(path.resolve(file));
  const relative = (name: string) => path.relative(folder, name);
  const subjects = Object.entries(profile.subjects).map(([subject, { cert, key }]) => {
    return [subject, { cert: relative(cert), key: relative(key) }] as const;
  });
  const written = {
    ...profile,
    ca: relative(profile.ca),
    subjects: Object.fromEntries(subjects),
  };
  await makeDirectory(folder);
  const { stringify } = await import("yaml");
  const head = "# Client commands find this file upward from where you are.";
  const content = `${head}\n${stringify(written)}`;
  await replaceFiles({ file, content, mode: 0o644 });
}
