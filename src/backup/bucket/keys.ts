// Encryption of backups in object storage: AES-256-GCM with keys from a file, one per line, as 64
// hex digits or in base64. The first key encrypts, all of them decrypt, so that a key can be
// replaced.
//
// Each object is encrypted with a key of its own, which is derived from the file's key and a MAC of
// the content. Equal content gives equal objects, so that nothing is uploaded twice, and no key and
// nonce are ever used for two contents.
//
//    0  32  MAC of the object's name and content        32  n  encrypted content
//                                                    32+n  16  authentication tag

import { createCipheriv, createDecipheriv, createHmac, hkdfSync } from "node:crypto";
import { readSecrets } from "../../adapters/object-store/open.ts";

const KEY_BYTES = 32;
const MAC_BYTES = 32;
const TAG_BYTES = 16;
/** Allowed because no key encrypts two contents. */
const NONCE = new Uint8Array(12);
const ALGORITHM = "aes-256-gcm";

export interface BackupKey {
  /** 16 hex digits that identify the key and do not disclose it. */
  readonly id: string;
  readonly secret: Uint8Array;
}

export class BackupKeys {
  readonly #keys: readonly BackupKey[];
  /** Where they are from, for errors. */
  readonly #file: string;

  constructor(secrets: readonly Uint8Array[], file: string) {
    this.#file = file;
    this.#keys = secrets.map((secret) => {
      const id = Buffer.from(derived(secret, "id", 8)).toString("hex");
      return { id, secret };
    });
  }

  /** `named` is the option or setting with the file's name. */
  static read(file: string, named: string): BackupKeys {
    return new BackupKeys(readSecrets(file, named), file);
  }

  /** The key that encrypts. */
  get first(): BackupKey {
    return this.#keys[0] as BackupKey;
  }

  get ids(): string[] {
    return this.#keys.map(({ id }) => id);
  }

  get(id: string): BackupKey | null {
    return this.#keys.find((key) => key.id === id) ?? null;
  }

  describe(): string {
    return `${this.#file} has ${this.#keys.map(({ id }) => id).join(", ")}`;
  }
}

function derived(
  secret: Uint8Array,
  use: string,
  length: number,
  salt: Uint8Array = NONCE,
): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", secret, salt, `cairn backup ${use}`, length));
}

/** A MAC over text, such as a manifest, as 64 hex digits. */
export function macOf({ secret }: BackupKey, text: string): string {
  return createHmac("sha256", derived(secret, "manifest", 32))
    .update(text)
    .digest("hex");
}

/** `name` is the file's, which is authenticated, too. */
export function encrypted({ secret }: BackupKey, name: string, content: Uint8Array): Uint8Array {
  const mac = createHmac("sha256", derived(secret, "content", 32));
  const sum = mac.update(`${name}\n`).update(content).digest();
  const cipher = createCipheriv(ALGORITHM, derived(secret, "data", KEY_BYTES, sum), NONCE);
  cipher.setAAD(Buffer.from(name));
  return Buffer.concat([sum, cipher.update(content), cipher.final(), cipher.getAuthTag()]);
}

/** Null if the object was not encrypted with this key under this name, or was changed since. */
export function decrypted(
  { secret }: BackupKey,
  name: string,
  object: Uint8Array,
): Uint8Array | null {
  if (object.length < MAC_BYTES + TAG_BYTES) return null;
  const end = object.length - TAG_BYTES;
  const key = derived(secret, "data", KEY_BYTES, object.subarray(0, MAC_BYTES));
  const decipher = createDecipheriv(ALGORITHM, key, NONCE);
  decipher.setAAD(Buffer.from(name));
  decipher.setAuthTag(object.subarray(end));
  try {
    const content = decipher.update(object.subarray(MAC_BYTES, end));
    // This only checks the tag: GCM holds back no bytes.
    decipher.final();
    return content;
  } catch {
    return null;
  }
}
