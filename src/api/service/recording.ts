// The format of a recorded run: the options of a node, and then the events, time and output of each
// turn. src/adapters/telemetry/recording-writer.ts writes it beside a running node;
// sim/commands/replay.ts replays it and compares the outputs.
//
//   file = magic "CAIRNREC" | u32 version (1) | block...
//   block = u32 length | u32 CRC-32C of the payload | payload (MessagePack)
//   first payload = { options, seed }, every other one = [now, events, rang, output]
//
// A block that is cut off or fails its checksum ends the recording: the process died while writing
// it.

import { decode, encode } from "@msgpack/msgpack";

import { viewOf } from "../../core/base/encoding/bytes.ts";
import { crc32c } from "../../core/base/encoding/crc32c.ts";
import type { Instant } from "../../core/base/ids.ts";
import type { NodeEvent, NodeOptions, NodeOutput } from "../../core/node/protocol.ts";

export const RECORDING_VERSION = 1;
export const RECORDING_SUFFIX = ".cairnrec";
const MAGIC = new Uint8Array([0x43, 0x41, 0x49, 0x52, 0x4e, 0x52, 0x45, 0x43]);
const FILE_HEAD_BYTES = 12;
const BLOCK_HEAD_BYTES = 8;

export interface RecordedTurn {
  readonly now: Instant;
  readonly events: readonly NodeEvent[];
  readonly rang: boolean;
  readonly output: Uint8Array;
}

export interface Recording {
  readonly options: NodeOptions;
  readonly seed: string;
  /** The version of zlib that wrote the node's packs. Another may give other bytes. */
  readonly zlib?: string | undefined;
  readonly turns: readonly RecordedTurn[];
  /** Bytes after the last whole block: the write that a crash cut off. */
  readonly cutBytes: number;
}

/** The file header and the first block. */
export function encodeStart(options: NodeOptions, seed: string, zlib: string): Uint8Array {
  const block = encodeBlock({ options, seed, zlib });
  const bytes = new Uint8Array(FILE_HEAD_BYTES + block.length);
  bytes.set(MAGIC, 0);
  viewOf(bytes).setUint32(8, RECORDING_VERSION);
  bytes.set(block, FILE_HEAD_BYTES);
  return bytes;
}

/** To be called before the node handles the events, because it may change their bytes. */
export function encodeEvents(events: readonly NodeEvent[]): Uint8Array {
  return encode(events, { ignoreUndefined: true });
}

export function encodeOutput(output: NodeOutput | null): Uint8Array {
  return encode(output, { ignoreUndefined: true });
}

export function encodeTurn(
  now: Instant,
  events: Uint8Array,
  rang: boolean,
  output: Uint8Array,
): Uint8Array {
  return encodeBlock([now, events, rang, output]);
}

function encodeBlock(value: unknown): Uint8Array {
  const payload = encode(value);
  const block = new Uint8Array(BLOCK_HEAD_BYTES + payload.length);
  const view = viewOf(block);
  view.setUint32(0, payload.length);
  view.setUint32(4, crc32c(payload));
  block.set(payload, BLOCK_HEAD_BYTES);
  return block;
}

/** The recording, or why the bytes cannot be read. */
export function decodeRecording(bytes: Uint8Array): Recording | string {
  if (bytes.length < FILE_HEAD_BYTES || !MAGIC.every((byte, at) => bytes[at] === byte)) {
    return "this is not a recording of a Cairn node";
  }
  const version = viewOf(bytes).getUint32(8);
  if (version !== RECORDING_VERSION) {
    return `recording format ${version} is not known here (${RECORDING_VERSION} is)`;
  }
  const payloads: unknown[] = [];
  let at = FILE_HEAD_BYTES;
  for (;;) {
    const payload = blockAt(bytes, at);
    if (payload === null) break;
    payloads.push(decode(payload));
    at += BLOCK_HEAD_BYTES + payload.length;
  }
  const [start, ...turns] = payloads;
  if (start === undefined) return "the recording ends before its first block";
  const { options, seed, zlib } = start as Pick<Recording, "options" | "seed" | "zlib">;
  return { options, seed, zlib, turns: turns.map(turnOf), cutBytes: bytes.length - at };
}

function blockAt(bytes: Uint8Array, at: number): Uint8Array | null {
  if (at + BLOCK_HEAD_BYTES > bytes.length) return null;
  const view = viewOf(bytes);
  const from = at + BLOCK_HEAD_BYTES;
  const end = from + view.getUint32(at);
  if (end > bytes.length) return null;
  const payload = bytes.subarray(from, end);
  return crc32c(payload) === view.getUint32(at + 4) ? payload : null;
}

function turnOf(payload: unknown): RecordedTurn {
  const [now, events, rang, output] = payload as [Instant, Uint8Array, boolean, Uint8Array];
  return { now, events: decode(events) as NodeEvent[], rang, output };
}
