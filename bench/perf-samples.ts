// Assigns each sample of `perf script -F pid,ip,sym,dso` to one kind of cost, by its stack.

export const COSTS = ["kernel", "TLS", "checksums", "libc", "V8", "Node.js", "Cairn"] as const;
export type Cost = (typeof COSTS)[number];

/** Garbage collection and compilation. */
const V8 = /Heap::(?:Perform|Collect)|Scaveng|Marking|Sweep|Evacuat|[Cc]ompiler::|baseline::/;
const OPENSSL = /^(?!JS:|node::).*(?:aes|gcm|ghash|ssl|tls1|EVP_|CRYPTO_|ERR_|BIO_)/i;
const NATIVE = /^(?:node::|nghttp2|uv_)/;

/** The number of samples of one process for each cost. */
export function samplesByCost(script: string, pid: number): Map<Cost, number> {
  const samples = new Map<Cost, number>();
  for (const sample of script.split("\n\n")) {
    const [head = "", ...lines] = sample.trim().split("\n");
    if (Number.parseInt(head, 10) !== pid || lines.length === 0) continue;
    const cost = costOf(lines.map((line) => line.trim().replace(/^\S+ /, "")));
    samples.set(cost, (samples.get(cost) ?? 0) + 1);
  }
  return samples;
}

/** Each frame is "symbol (file)", the innermost first. */
function costOf(stack: readonly string[]): Cost {
  const [leaf = ""] = stack;
  if (stack.some((frame) => V8.test(frame))) return "V8";
  if (leaf.includes("[kernel")) return "kernel";
  if (leaf.includes("/libc.so")) return "libc";
  if (leaf.includes("/crc32c.js")) return "checksums";
  if (OPENSSL.test(leaf)) return "TLS";
  // The built-in functions of V8 count for the code that called them.
  const caller = stack.find((frame) => frame.startsWith("JS:") || NATIVE.test(frame)) ?? "";
  return caller.includes("/dist/src/") ? "Cairn" : "Node.js";
}
