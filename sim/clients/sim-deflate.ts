// Deflate with the fixed Huffman codes (RFC 1951, 3.2.6), as one block. Its output is the same on every
// machine, and zlib can read it. It finds only the last earlier occurrence of four bytes.

/** The first three bits of a final block with fixed codes. */
export const FIXED_BLOCK = 0b011;
const MATCH_MIN = 4;
const MATCH_MAX = 257;
const DISTANCE_MAX = 32_768;
const END = 256;
const HASH_BITS = 10;

/** For each symbol of a length or distance: its extra bits, and the least value that it stands for. */
const LENGTHS = rangesOf(28, 3, (symbol) => Math.max(0, (symbol >> 2) - 1));
const DISTANCES = rangesOf(30, 1, (symbol) => Math.max(0, (symbol >> 1) - 1));

/** The code of each literal or length, with its bits in the order of the stream. */
const CODES = Array.from({ length: 288 }, (_, symbol) => {
  if (symbol < 144) return codeOf(0x30 + symbol, 8);
  if (symbol < 256) return codeOf(0x190 + symbol - 144, 9);
  return symbol < 280 ? codeOf(symbol - 256, 7) : codeOf(0xc0 + symbol - 280, 8);
});
/** The symbol for the next nine bits. */
const SYMBOLS = new Uint16Array(512);
for (const [symbol, { value, bits }] of CODES.entries())
  for (let next = value; next < SYMBOLS.length; next += 1 << bits) SYMBOLS[next] = symbol;

interface Code {
  readonly value: number;
  readonly bits: number;
}

function codeOf(number: number, bits: number): Code {
  let value = 0;
  for (let bit = 0; bit < bits; bit++) value |= ((number >> bit) & 1) << (bits - 1 - bit);
  return { value, bits };
}

function rangesOf(count: number, least: number, bitsOf: (symbol: number) => number): Code[] {
  const ranges: Code[] = [];
  for (let symbol = 0, value = least; symbol < count; value += 1 << bitsOf(symbol++))
    ranges.push({ value, bits: bitsOf(symbol) });
  return ranges;
}

export function deflate(plain: Uint8Array): Uint8Array {
  const packed = new Uint8Array(2 * plain.length + 4);
  let [end, waiting, waitingBits] = [0, 0, 0];
  const put = (value: number, bits: number): void => {
    waiting |= value << waitingBits;
    for (waitingBits += bits; waitingBits >= 8; waitingBits -= 8, waiting >>>= 8)
      packed[end++] = waiting;
  };
  const putCode = ({ value, bits }: Code): void => put(value, bits);
  const putRange = (ranges: readonly Code[], number: number, code: (symbol: number) => Code) => {
    const symbol = ranges.findLastIndex(({ value }) => value <= number);
    const { value, bits } = ranges[symbol] as Code;
    putCode(code(symbol));
    put(number - value, bits);
  };
  const seen = new Int32Array(1 << HASH_BITS).fill(-DISTANCE_MAX - 1);
  put(FIXED_BLOCK, 3);
  for (let at = 0; at < plain.length;) {
    let word = 0;
    for (let nth = 0; nth < MATCH_MIN; nth++) word = (word << 8) | (plain[at + nth] ?? 0);
    const hash = Math.imul(word, 0x9e37_79b1) >>> (32 - HASH_BITS);
    const from = seen[hash] as number;
    seen[hash] = at;
    const most = at - from > DISTANCE_MAX ? 0 : Math.min(MATCH_MAX, plain.length - at);
    let length = 0;
    while (length < most && plain[from + length] === plain[at + length]) length++;
    if (length < MATCH_MIN) {
      putCode(CODES[plain[at++] as number] as Code);
      continue;
    }
    putRange(LENGTHS, length, (symbol) => CODES[END + 1 + symbol] as Code);
    putRange(DISTANCES, at - from, (symbol) => codeOf(symbol, 5));
    at += length;
  }
  putCode(CODES[END] as Code);
  put(0, 7);
  return packed.subarray(0, end);
}

/** Null unless the block gives exactly `length` bytes. */
export function inflate(packed: Uint8Array, length: number): Uint8Array | null {
  const plain = new Uint8Array(length);
  let bit = 3;
  const peek = (bits: number): number => {
    const at = bit >>> 3;
    const three = (packed[at] ?? 0) | ((packed[at + 1] ?? 0) << 8) | ((packed[at + 2] ?? 0) << 16);
    return (three >>> (bit & 7)) & ((1 << bits) - 1);
  };
  const take = (bits: number): number => {
    const value = peek(bits);
    bit += bits;
    return value;
  };
  const takeRange = (range: Code | undefined) =>
    range ? range.value + take(range.bits) : Infinity;
  for (let end = 0; end <= length;) {
    const symbol = SYMBOLS[peek(9)] as number;
    bit += (CODES[symbol] as Code).bits;
    if (symbol === END) return end === length ? plain : null;
    if (symbol < END) {
      plain[end++] = symbol;
      continue;
    }
    const stop = end + takeRange(LENGTHS[symbol - END - 1]);
    const distance = takeRange(DISTANCES[codeOf(take(5), 5).value]);
    if (stop > length || distance > end) return null;
    for (; end < stop; end++) plain[end] = plain[end - distance] as number;
  }
  return null;
}
