// Decodes a Zstandard frame with the reference library: Node's own copy from 22.15 on, and otherwise
// its WebAssembly build in the package zstddec, which is loaded for the first frame.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import zlib from "node:zlib";
import { assert } from "../core/base/assert.ts";
import type { FrameDecoder } from "../core/entries/compression/zstd.ts";

/** The library's C interface. */
interface Library {
  readonly memory: { readonly buffer: ArrayBuffer };
  malloc(bytes: number): number;
  free(address: number): void;
  ZSTD_decompress(to: number, room: number, from: number, bytes: number): number;
}

/** Node's types lack it. */
declare const WebAssembly: {
  Module: new (bytes: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { readonly exports: Library };
};

const DESTINATION_TOO_SMALL = -70;
/** An instance never returns memory, so one that has needed more than this is dropped. */
const KEPT_BYTES_MAX = 8 * 1024 * 1024;

const { zstdDecompressSync } = zlib as {
  zstdDecompressSync?: (frame: Uint8Array, options: object) => Uint8Array;
};

let compiled: object | null = null;
let kept: Library | null = null;

/**
 * The package's own class starts asynchronously, keeps its largest memory for ever and returns no
 * errors. So only the module in its source text is used, and package.json names an exact version.
 */
function instantiate(): Library {
  if (compiled === null) {
    const source = readFileSync(createRequire(import.meta.url).resolve("zstddec"), "latin1");
    const [base64] = /AGFzbQ[\w+/]+/.exec(source) ?? [];
    assert(base64 !== undefined, "the package zstddec contains a WebAssembly module");
    compiled = new WebAssembly.Module(Buffer.from(base64, "base64"));
  }
  const env = { emscripten_notify_memory_growth: () => undefined };
  return new WebAssembly.Instance(compiled, { env }).exports;
}

export const decodeInWebAssembly: FrameDecoder = (frame, bytesMax) => {
  const library = kept ?? instantiate();
  kept = null;
  const from = library.malloc(frame.length + bytesMax);
  assert(from !== 0, "there is memory to decompress a batch");
  const to = from + frame.length;
  // Each call may replace the buffer with a larger one.
  new Uint8Array(library.memory.buffer).set(frame, from);
  const length = library.ZSTD_decompress(to, bytesMax, from, frame.length);
  const plain = new Uint8Array(library.memory.buffer, to, Math.max(0, length)).slice();
  library.free(from);
  if (frame.length + bytesMax <= KEPT_BYTES_MAX) kept = library;
  if (length < 0) return length === DESTINATION_TOO_SMALL ? "too-large" : "corrupt";
  return plain;
};

const decodeInNode: FrameDecoder = (frame, bytesMax) => {
  // PERF: most frames fit one chunk, which is not copied again.
  const chunkSize = Math.max(1024, Math.min(bytesMax + 1, 8 * frame.length));
  try {
    const plain = zstdDecompressSync?.(frame, { chunkSize, maxOutputLength: bytesMax + 1 });
    return plain !== undefined && plain.length <= bytesMax ? plain : "too-large";
  } catch (error) {
    return (error as { code?: string }).code === "ERR_BUFFER_TOO_LARGE" ? "too-large" : "corrupt";
  }
};

export const decodeZstdFrame: FrameDecoder = zstdDecompressSync
  ? decodeInNode
  : decodeInWebAssembly;
