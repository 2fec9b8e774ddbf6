// Names and encryption of offloaded objects. A name ends with a hash of the content: SHA-256, or
// with a key an HMAC, cut to 128 bits. So one name never stands for two contents, or for two keys.
//
// An encrypted object is a row of chunks, so that a range can be read alone:
//
//   | 64 KiB of content | tag | 64 KiB of content | tag | the rest | tag |
//
// Each chunk is AES-256-GCM with its number as the nonce. The object's own key is derived from its
// file name, so no nonce is used twice, and a chunk is valid only at its place in its object.

import { createCipheriv, createDecipheriv, createHash, createHmac, hkdfSync } from "node:crypto";
import { setImmediate as nextRound } from "node:timers/promises";
import { concat } from "../../core/base/encoding/bytes.ts";
import { hashInThread } from "./hash-thread.ts";

export const CHUNK_BYTES: number = 64 * 1024;
const TAG_BYTES = 16;
const STORED_CHUNK_BYTES = CHUNK_BYTES + TAG_BYTES;
const HASH_DIGITS = 32;
const ALGORITHM = "aes-256-gcm";
/** This much work blocks the event loop for less than a millisecond. */
const BYTES_A_ROUND = 256 * 1024;
/** Starting a thread costs about as much as hashing this. */
const THREAD_BYTES_MIN = 16 * 1024 * 1024;

/** Calls `work` for each part, and lets other events run in between. */
export async function inRounds(
  parts: readonly Uint8Array[],
  work: (part: Uint8Array) => unknown,
): Promise<void> {
  let bytes = 0;
  for (const part of parts) {
    for (let at = 0; at < part.length; at += BYTES_A_ROUND) {
      const slice = part.length > BYTES_A_ROUND ? part.subarray(at, at + BYTES_A_ROUND) : part;
      work(slice);
      bytes += slice.length;
      if (bytes < BYTES_A_ROUND) continue;
      bytes = 0;
      await nextRound();
    }
  }
}

/** Returns the same bytes in chunks of CHUNK_BYTES. It copies only those that span several parts. */
export async function chunksOf(parts: readonly Uint8Array[]): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  const pieces: Uint8Array[] = [];
  let room = CHUNK_BYTES;
  let copied = 0;
  const close = () => {
    if (pieces.length > 1) copied += CHUNK_BYTES;
    chunks.push(pieces.length === 1 ? (pieces[0] as Uint8Array) : concat(pieces));
    pieces.length = 0;
    room = CHUNK_BYTES;
  };
  for (const part of parts) {
    for (let at = 0; at < part.length;) {
      const piece = at === 0 && part.length <= room ? part : part.subarray(at, at + room);
      pieces.push(piece);
      at += piece.length;
      room -= piece.length;
      if (room === 0) close();
    }
    if (copied < BYTES_A_ROUND) continue;
    copied = 0;
    await nextRound();
  }
  if (pieces.length > 0) close();
  return chunks;
}

/** With a key, the result is an HMAC. If a thread fails, the event loop does the work in rounds. */
export async function hashOf(
  algorithm: string,
  parts: readonly Uint8Array[],
  key?: Uint8Array,
): Promise<Buffer> {
  const isLarge = parts.reduce((sum, { length }) => sum + length, 0) >= THREAD_BYTES_MIN;
  const digest = isLarge ? await hashInThread(algorithm, parts, key).catch(() => null) : null;
  if (digest !== null) return digest;
  const hash = key === undefined ? createHash(algorithm) : createHmac(algorithm, key);
  await inRounds(parts, (part) => hash.update(part));
  return hash.digest();
}

/** The name of an object with this content. */
export async function nameOfContent(
  prefix: string,
  chunks: readonly Uint8Array[],
  key: ObjectKey | null,
): Promise<string> {
  const hash = await (key === null ? hashOf("sha256", chunks) : key.mac(chunks));
  return prefix + hash.toString("hex").slice(0, HASH_DIGITS);
}

/** The stored bytes that hold a range of the content. `skip` bytes of content come before it. */
export function storedRangeOf(position: number, length: number) {
  const firstChunk = Math.floor(position / CHUNK_BYTES);
  const chunks = Math.ceil((position + length) / CHUNK_BYTES) - firstChunk;
  return {
    firstChunk,
    position: firstChunk * STORED_CHUNK_BYTES,
    length: chunks * STORED_CHUNK_BYTES,
    skip: position - firstChunk * CHUNK_BYTES,
  };
}

export class ObjectKey {
  /** 16 hex digits that identify the key and do not disclose it. */
  readonly id: string;
  readonly #secret: Uint8Array;

  constructor(secret: Uint8Array) {
    this.#secret = secret;
    this.id = this.#derive("id", "", 8).toString("hex");
  }

  mac(parts: readonly Uint8Array[]): Promise<Buffer> {
    return hashOf("sha256", parts, this.#derive("name", "", 32));
  }

  /** `chunks` are those of `chunksOf`. */
  async encrypt(name: string, chunks: readonly Uint8Array[]): Promise<Uint8Array[]> {
    const key = this.#keyOf(name);
    const parts: Uint8Array[] = [];
    await inRounds(chunks, (chunk) => {
      const cipher = createCipheriv(ALGORITHM, key, nonceOf(parts.length / 2));
      parts.push(cipher.update(chunk));
      cipher.final();
      parts.push(cipher.getAuthTag());
    });
    return parts;
  }

  /** Null if these are not the chunks from `firstChunk` on that this key has written to `name`. */
  async decrypt(name: string, firstChunk: number, stored: Uint8Array): Promise<Uint8Array | null> {
    const key = this.#keyOf(name);
    const count = Math.ceil(stored.length / STORED_CHUNK_BYTES);
    const chunks = Array.from({ length: count }, (_, nth) =>
      stored.subarray(nth * STORED_CHUNK_BYTES, (nth + 1) * STORED_CHUNK_BYTES),
    );
    const content = new Uint8Array(Math.max(0, stored.length - count * TAG_BYTES));
    let nth = 0;
    try {
      await inRounds(chunks, (chunk) => {
        const options = { authTagLength: TAG_BYTES };
        const decipher = createDecipheriv(ALGORITHM, key, nonceOf(firstChunk + nth), options);
        decipher.setAuthTag(chunk.subarray(-TAG_BYTES));
        content.set(decipher.update(chunk.subarray(0, -TAG_BYTES)), nth++ * CHUNK_BYTES);
        decipher.final();
      });
      return content;
    } catch {
      return null;
    }
  }

  /** Without the folders, so that a downloaded object can be read. */
  #keyOf(name: string): Buffer {
    return this.#derive("data", name.slice(name.lastIndexOf("/") + 1), 32);
  }

  #derive(use: string, salt: string, length: number): Buffer {
    return Buffer.from(hkdfSync("sha256", this.#secret, salt, `cairn offload ${use}`, length));
  }
}

function nonceOf(chunk: number): Uint8Array {
  const nonce = Buffer.alloc(12);
  nonce.writeUInt32BE(chunk, 8);
  return nonce;
}
