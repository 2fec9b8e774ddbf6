// The shared keys of a gossip cluster, and AES-GCM encryption with them, compatible with stock
// agents. The first key is the primary one and encrypts; all keys decrypt. The keys can be kept in
// a file in Serf's format: a JSON list of base64, the primary key first.

import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";

import { type FrozenBytes, freeze } from "../../core/base/encoding/bytes.ts";
import type { GossipCipher } from "../../core/ports/gossip-cipher.ts";
import { replaceFilesSync } from "../disk/durable-files.ts";

const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const BLOCK_BYTES = 16;
/** Version 1 has no padding; version 0 pads to whole blocks. */
const VERSION = 1;
const KEYS_MAX = 32;
const ALGORITHMS = { 16: "aes-128-gcm", 24: "aes-192-gcm", 32: "aes-256-gcm" } as const;
const KEY_RULE = "a key is 16, 24 or 32 bytes in base64";

/** An invalid key or keyring; the message says what to do. */
export class KeyringError extends Error {
  override readonly name = "KeyringError";
}

/** A new key in base64, like the output of `serf keygen`. */
export function generateGossipKey(): string {
  return randomBytes(32).toString("base64");
}

export class GossipKeyring implements GossipCipher {
  readonly #file: string | null;
  readonly #nonce: () => Uint8Array;
  #keys: readonly Buffer[];

  /** Throws KeyringError. With `file` null, changes are lost when the process ends. */
  constructor(
    keys: readonly string[],
    file: string | null = null,
    nonce: () => Uint8Array = () => randomBytes(NONCE_BYTES),
  ) {
    if (keys.length === 0) throw new KeyringError("a keyring needs at least one key");
    this.#keys = keys.map(decodeKey);
    this.#file = file;
    this.#nonce = nonce;
  }

  /** Throws KeyringError for an invalid file, and the original Error when it cannot be read. */
  static open(file: string): GossipKeyring {
    let keys: unknown;
    try {
      // Windows writes a byte order mark, which counts as white space here.
      keys = JSON.parse(readFileSync(file, "utf8").trim());
    } catch (error) {
      if (error instanceof SyntaxError) throw new KeyringError(`${file}: expected a JSON list`);
      throw error;
    }
    if (!Array.isArray(keys) || !keys.every((key) => typeof key === "string")) {
      throw new KeyringError(`${file}: expected a JSON list of keys in base64, the primary first`);
    }
    return new GossipKeyring(keys, file);
  }

  /** In base64, the primary key first. */
  list(): readonly string[] {
    return this.#keys.map((key) => key.toString("base64"));
  }

  /** Adds a key for decryption. */
  install(key: string): void {
    const installed = decodeKey(key);
    if (this.#keys.some((known) => known.equals(installed))) return;
    if (this.#keys.length >= KEYS_MAX) {
      throw new KeyringError(`there are ${KEYS_MAX} keys already: remove one first`);
    }
    this.#replace([...this.#keys, installed]);
  }

  /** Makes an installed key the primary one. */
  use(key: string): void {
    const chosen = this.#find(key);
    this.#replace([chosen, ...this.#keys.filter((known) => known !== chosen)]);
  }

  /** A key that is not installed is removed already: a rotation may be repeated. */
  remove(key: string): void {
    const wanted = decodeKey(key);
    const removed = this.#keys.find((known) => known.equals(wanted));
    if (removed === undefined) return;
    if (removed === this.#keys[0]) {
      throw new KeyringError("this is the primary key: make another key the primary one first");
    }
    this.#replace(this.#keys.filter((known) => known !== removed));
  }

  seal(plain: Uint8Array, context: Uint8Array): FrozenBytes {
    const nonce = this.#nonce();
    const key = this.#keys[0] as Buffer;
    const cipher = createCipheriv(algorithmOf(key), key, nonce).setAAD(context);
    const parts = [Uint8Array.of(VERSION), nonce, cipher.update(plain), cipher.final()];
    return freeze(new Uint8Array(Buffer.concat([...parts, cipher.getAuthTag()])));
  }

  open(sealed: Uint8Array, context: Uint8Array): FrozenBytes | null {
    const version = sealed[0];
    if (version === undefined || version > VERSION) return null;
    if (sealed.length < 1 + NONCE_BYTES + TAG_BYTES) return null;
    for (const key of this.#keys) {
      const plain = openWith(key, sealed, context);
      if (plain !== null) return version === VERSION ? freeze(plain) : unpadded(plain);
    }
    return null;
  }

  #find(key: string): Buffer {
    const wanted = decodeKey(key);
    const found = this.#keys.find((known) => known.equals(wanted));
    if (found === undefined) throw new KeyringError("no such key is installed: install it first");
    return found;
  }

  /** Writes the file first, so that a restart never finds fewer keys than were in use. */
  #replace(keys: readonly Buffer[]): void {
    if (this.#file !== null) {
      const text = `${JSON.stringify(keys.map((key) => key.toString("base64")))}\n`;
      replaceFilesSync({ file: this.#file, content: text, mode: 0o600 });
    }
    this.#keys = keys;
  }
}

function openWith(key: Buffer, sealed: Uint8Array, context: Uint8Array): Uint8Array | null {
  const bodyEnd = sealed.length - TAG_BYTES;
  const nonce = sealed.subarray(1, 1 + NONCE_BYTES);
  const decipher = createDecipheriv(algorithmOf(key), key, nonce, { authTagLength: TAG_BYTES });
  decipher.setAAD(context).setAuthTag(sealed.subarray(bodyEnd));
  const plain = decipher.update(sealed.subarray(1 + NONCE_BYTES, bodyEnd));
  try {
    decipher.final();
  } catch {
    return null;
  }
  return new Uint8Array(plain);
}

/** Removes the PKCS #7 padding of 16-byte blocks; null when it is invalid. */
function unpadded(padded: Uint8Array): FrozenBytes | null {
  const count = padded.at(-1) ?? 0;
  if (count < 1 || count > BLOCK_BYTES || count > padded.length) return null;
  const end = padded.length - count;
  if (!padded.subarray(end).every((byte) => byte === count)) return null;
  return freeze(padded.slice(0, end));
}

function decodeKey(text: string): Buffer {
  const key = Buffer.from(text, "base64");
  const isWhole = key.toString("base64") === text;
  if (!isWhole || !(key.length in ALGORITHMS)) throw new KeyringError(KEY_RULE);
  return key;
}

function algorithmOf(key: Buffer): (typeof ALGORITHMS)[keyof typeof ALGORITHMS] {
  return ALGORITHMS[key.length as keyof typeof ALGORITHMS];
}
