// The file of users with passwords. It has a line for each user and SCRAM mechanism (RFC 5802), and
// no password: name, mechanism, iterations, and in base64 the salt, stored key and server key.

import { createHash, createHmac, pbkdf2, randomBytes } from "node:crypto";
import { promisify } from "node:util";
import {
  ITERATIONS,
  SALT_BYTES,
  SCRAM,
  type StoredCredential,
  USER_NAME,
} from "../../core/entries/access.ts";

export { ITERATIONS, SALT_BYTES, SCRAM, USER_NAME };
export type ScramMechanism = keyof typeof SCRAM;
export const SCRAM_MECHANISMS = Object.keys(SCRAM) as ScramMechanism[];

export interface Credential {
  readonly iterations: number;
  readonly salt: Buffer;
  readonly storedKey: Buffer;
  readonly serverKey: Buffer;
}

export type ScramCredentials = Readonly<Partial<Record<ScramMechanism, Credential>>>;
export type Users = ReadonlyMap<string, ScramCredentials>;

/** Like Kafka, it does not normalize the password. */
export async function deriveCredential(
  mechanism: ScramMechanism,
  password: string,
  salt: Buffer = randomBytes(SALT_BYTES),
  iterations: number = ITERATIONS,
): Promise<Credential> {
  const { hash, keyBytes } = SCRAM[mechanism];
  const salted = await promisify(pbkdf2)(password, salt, iterations, keyBytes, hash);
  return { iterations, salt, ...scramKeys(mechanism, salted) };
}

/** The keys that verify a salted password. They are not enough to log in. */
export function scramKeys(
  mechanism: ScramMechanism,
  salted: Uint8Array,
): Pick<Credential, "storedKey" | "serverKey"> {
  const { hash } = SCRAM[mechanism];
  const keyOf = (name: string): Buffer => createHmac(hash, salted).update(name).digest();
  const storedKey = createHash(hash).update(keyOf("Client Key")).digest();
  return { storedKey, serverKey: keyOf("Server Key") };
}

const decoded = new WeakMap<readonly StoredCredential[], ScramCredentials>();

/** The credentials of one user of the log. The result is the same object until they change. */
export function credentialsIn(
  stored: readonly StoredCredential[] = [],
): ScramCredentials | undefined {
  if (stored.length > 0 && !decoded.has(stored)) {
    const pairs = stored.map(({ mechanism, iterations, ...hex }) => {
      const [salt, storedKey, serverKey] = [hex.salt, hex.storedKey, hex.serverKey].map((text) =>
        Buffer.from(text, "hex"),
      );
      return [mechanism, { iterations, salt, storedKey, serverKey }];
    });
    decoded.set(stored, Object.fromEntries(pairs));
  }
  return decoded.get(stored);
}

export async function credentialsOf(password: string): Promise<ScramCredentials> {
  const derived = SCRAM_MECHANISMS.map(async (name) => [
    name,
    await deriveCredential(name, password),
  ]);
  return Object.fromEntries(await Promise.all(derived));
}

export function formatUsers(users: Users): string {
  let text = "# Written by `cairn users`. Keep this file secret.\n";
  for (const [name, credentials] of users) {
    for (const [mechanism, { iterations, salt, storedKey, serverKey }] of Object.entries(
      credentials,
    )) {
      const keys = [salt, storedKey, serverKey].map((bytes) => bytes.toString("base64"));
      text += `${name} ${mechanism} ${iterations} ${keys.join(" ")}\n`;
    }
  }
  return text;
}

/** The users, or what is wrong with the text. */
export function parseUsers(text: string): Users | string {
  // A file that is being copied must not disconnect everyone.
  if (text === "") return "it is empty";
  const users = new Map<string, ScramCredentials>();
  for (const [at, line] of text.split(/\r\n|\r|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [name = "", given, count, ...keys] = line.trim().split(/\s+/);
    const mechanism = SCRAM_MECHANISMS.find((known) => known === given);
    const iterations = Number(count);
    const [salt, storedKey, serverKey] = keys.map((key) => Buffer.from(key, "base64"));
    const hasKeys =
      mechanism !== undefined &&
      [storedKey, serverKey].every((key) => key?.length === SCRAM[mechanism].keyBytes);
    const isCount = Number.isInteger(iterations) && iterations >= 4096 && iterations <= 16_384;
    if (!hasKeys || !isCount || !USER_NAME.test(name))
      return `line ${at + 1} is not as \`cairn users add\` writes it`;
    users.set(name, {
      ...users.get(name),
      [mechanism]: { iterations, salt, storedKey, serverKey },
    });
  }
  return users;
}
