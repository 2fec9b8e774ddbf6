// Decodes a Zstandard frame with the reference library: Node's own copy from 22.15 on, and before
// that its WebAssembly build.
//
// PERF: both are equally fast. But WebAssembly adds 20 ms to a start, and never returns the memory
// of its largest frame.

import { createRequire } from "node:module";
import zlib from "node:zlib";
import { assert } from "../core/base/assert.ts";
import type { FrameDecoder } from "../core/entries/compression/zstd.ts";

type WebAssemblyBuild = typeof import("@bokuweb/zstd-wasm");

const { zstdDecompressSync } = zlib as {
  zstdDecompressSync?: (frame: Uint8Array, options: object) => Uint8Array;
};
/** How Node.js and the package say that the output does not fit. */
const TOO_LARGE = /ERR_BUFFER_TOO_LARGE|code -70$/;

let loading: Promise<void> | null = null;
let build: WebAssemblyBuild | null = null;

/** Await it before the first frame is decoded. */
export async function loadZstd(): Promise<void> {
  if (zstdDecompressSync !== undefined) return;
  // A bundled program lacks the package, and needs it only if it meets a frame.
  loading ??= loadBuild().catch(() => undefined);
  await loading;
}

async function loadBuild(): Promise<void> {
  const loaded: WebAssemblyBuild = createRequire(import.meta.url)("@bokuweb/zstd-wasm");
  await loaded.init();
  build = loaded;
}

export const decodeZstdFrame: FrameDecoder = (frame, bytesMax) => {
  assert(zstdDecompressSync !== undefined || build !== null, "@bokuweb/zstd-wasm is loaded");
  // PERF: most frames fit one chunk, which is not copied again.
  const chunkSize = Math.max(1024, Math.min(bytesMax + 1, 8 * frame.length));
  try {
    const plain =
      zstdDecompressSync?.(frame, { chunkSize, maxOutputLength: bytesMax + 1 }) ??
      build?.decompress(frame, { defaultHeapSize: bytesMax });
    return plain !== undefined && plain.length <= bytesMax ? plain : "too-large";
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return TOO_LARGE.test(code ?? message) ? "too-large" : "corrupt";
  }
};
