// Datagrams: one message or several in a compound, optionally compressed or with a checksum.
// Reading never throws and creates at most PLAIN_BYTES_MAX bytes for one datagram.

import { assert } from "../../base/assert.ts";
import { concat, type FrozenBytes, freeze, viewOf } from "../../base/encoding/bytes.ts";
import { COMPOUND_PARTS_MAX, type PacketMessage } from "../messages.ts";
import type { DropReason } from "../protocol.ts";
import { readOnlyFields } from "./fields.ts";
import { lzwDecode, lzwEncode } from "./lzw.ts";
import { decodeMessage, TYPE } from "./message-codec.ts";
import { MsgpackWriter } from "./msgpack.ts";

/** Limit for all decompressed parts of a datagram: the size of the largest datagram. */
export const PLAIN_BYTES_MAX = 65_536;
/** Nested wrappers: checksum, compression, compound, and one to spare. */
const WRAPPERS_MAX = 4;
const CRC_BYTES = 5;
const LZW = 0;

/** One message with its encoded bytes, type byte first, so that it can be forwarded. */
export interface PacketPart {
  readonly message: PacketMessage;
  /** May share memory with the datagram. */
  readonly bytes: FrozenBytes;
}

/** The contents of a datagram. Valid parts count even if others are invalid. */
export interface PacketReading {
  readonly parts: readonly PacketPart[];
  readonly drops: readonly DropReason[];
}

/** The size of a compound's header, and what each part adds to it. */
export const COMPOUND_BYTES = 2;
export const COMPOUND_BYTES_PER_PART = 2;

export interface Wrappers {
  readonly crc: boolean;
  /** Applies only when it makes the packet shorter. */
  readonly compress: boolean;
}

/** Makes one datagram of 1 to COMPOUND_PARTS_MAX encoded messages. */
export function sealPacket(parts: readonly Uint8Array[], { crc, compress }: Wrappers): FrozenBytes {
  const whole = parts.length === 1 ? concat(parts) : encodeCompound(parts);
  const packed = compress ? encodeCompressed(whole) : whole;
  const body = packed.length < whole.length ? packed : whole;
  if (!crc) return freeze(body);
  const sealed = new Uint8Array(CRC_BYTES + body.length);
  sealed[0] = TYPE.hasCrc;
  viewOf(sealed).setUint32(1, crc32(body));
  sealed.set(body, CRC_BYTES);
  return freeze(sealed);
}

function encodeCompound(parts: readonly Uint8Array[]): Uint8Array {
  const isPackable = parts.length >= 1 && parts.length <= COMPOUND_PARTS_MAX;
  assert(isPackable, "a compound has 1 to 127 parts", parts.length);
  const header = new Uint8Array(COMPOUND_BYTES + COMPOUND_BYTES_PER_PART * parts.length);
  const view = viewOf(header);
  header[0] = TYPE.compound;
  header[1] = parts.length;
  for (const [at, part] of parts.entries()) {
    view.setUint16(COMPOUND_BYTES + COMPOUND_BYTES_PER_PART * at, part.length);
  }
  return concat([header, ...parts]);
}

/** Wraps `plain` in a compress message, even if that makes it longer. */
export function encodeCompressed(plain: Uint8Array): FrozenBytes {
  const writer = new MsgpackWriter().byte(TYPE.compress).map(2).text("Algo").uint(LZW);
  return writer.text("Buf").raw(lzwEncode(plain)).take();
}

/** Unwraps a compress message. */
export function decodeCompressed(bytes: FrozenBytes, bytesMax: number): FrozenBytes | DropReason {
  const fields = readOnlyFields(bytes, 1);
  if (fields === null || fields.count("Algo", LZW) !== LZW) return "malformed";
  const packed = fields.finish(fields.raw("Buf"));
  return typeof packed === "string" ? packed : lzwDecode(packed, bytesMax);
}

/** Reads a datagram. Each part ends up in `parts` or, as a reason, in `drops`. */
export function readPacket(bytes: FrozenBytes): PacketReading {
  const reader = new PacketReader();
  reader.read(bytes, 0);
  return reader;
}

class PacketReader implements PacketReading {
  readonly parts: PacketPart[] = [];
  readonly drops: DropReason[] = [];
  #plainBytesLeft = PLAIN_BYTES_MAX;

  read(bytes: FrozenBytes, wrappers: number): void {
    const type = bytes[0];
    const isWrapper = type === TYPE.compound || type === TYPE.compress || type === TYPE.hasCrc;
    if (!isWrapper) {
      this.#readMessage(bytes);
    } else if (wrappers === WRAPPERS_MAX) {
      this.drops.push("too-deep");
    } else if (type === TYPE.compound) {
      this.#readCompound(bytes, wrappers + 1);
    } else if (type === TYPE.compress) {
      this.#readCompressed(bytes, wrappers + 1);
    } else {
      this.#readChecked(bytes, wrappers + 1);
    }
  }

  #readMessage(bytes: FrozenBytes): void {
    const message = decodeMessage(bytes);
    if (typeof message === "string") this.drops.push(message);
    else if (message.kind === "error") this.drops.push("not-for-packets");
    else this.parts.push({ message, bytes });
  }

  #readChecked(bytes: FrozenBytes, wrappers: number): void {
    const body = freeze(bytes.subarray(CRC_BYTES));
    if (body.length === 0) this.drops.push("truncated");
    else if (viewOf(bytes).getUint32(1) !== crc32(body)) this.drops.push("crc-mismatch");
    else this.read(body, wrappers);
  }

  #readCompressed(bytes: FrozenBytes, wrappers: number): void {
    const plain = decodeCompressed(bytes, this.#plainBytesLeft);
    if (typeof plain === "string") {
      this.drops.push(plain);
      return;
    }
    this.#plainBytesLeft -= plain.length;
    this.read(plain, wrappers);
  }

  /** Parts before a truncated one still count. */
  #readCompound(bytes: FrozenBytes, wrappers: number): void {
    const count = bytes[1] ?? 0;
    let at = COMPOUND_BYTES + COMPOUND_BYTES_PER_PART * count;
    if (count === 0 || at > bytes.length) {
      this.drops.push(count === 0 ? "empty" : "truncated");
      return;
    }
    const view = viewOf(bytes);
    for (let part = 0; part < count; part++) {
      const end = at + view.getUint16(COMPOUND_BYTES + COMPOUND_BYTES_PER_PART * part);
      if (end > bytes.length) {
        this.drops.push("truncated");
        return;
      }
      this.read(freeze(bytes.subarray(at, end)), wrappers);
      at = end;
    }
  }
}

const POLYNOMIAL = 0xedb88320;

const TABLE = Int32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
  return crc;
});

/** CRC-32 as in zlib, which memberlist uses. Cairn's own formats have CRC-32C (base/crc32c.ts). */
export function crc32(bytes: Uint8Array): number {
  let crc = -1;
  for (const byte of bytes) crc = (crc >>> 8) ^ (TABLE[(crc ^ byte) & 0xff] as number);
  return ~crc >>> 0;
}
