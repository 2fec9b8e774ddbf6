// The two entropy codes of Zstandard: FSE and Huffman (RFC 8878, section 4).

import { check, type Input } from "./streams.ts";

/** Each cell has a symbol (8 bits), a number of bits to read (8), and for FSE the next base state. */
export interface Table {
  readonly log: number;
  readonly cells: Int32Array;
}

const HUFFMAN_BITS_MAX = 11;

function highestBit(value: number): number {
  return 31 - Math.clz32(value);
}

/** Up to 24 bits from a bit position. Bits outside the array are zeros. */
function bitsAt(bytes: Uint8Array, position: number, count: number): number {
  if (position < 0)
    return count + position > 0 ? bitsAt(bytes, 0, count + position) << -position : 0;
  const at = position >> 3;
  const low = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8);
  const high = (bytes[at + 2] ?? 0) | ((bytes[at + 3] ?? 0) << 8);
  return ((low | (high << 16)) >> (position & 7)) & ((1 << count) - 1);
}

/** Reads the rest of an input from its end, which is marked by the highest bit that is set. */
export class BackwardBits {
  readonly #bytes: Uint8Array;
  /** Negative after reading more than there is. */
  left: number;

  constructor(input: Input) {
    this.#bytes = input.take(input.left).bytes;
    const last = this.#bytes.at(-1) ?? 0;
    check(last !== 0);
    this.left = 8 * (this.#bytes.length - 1) + highestBit(last);
  }

  read(count: number): number {
    if (count > 24) return this.read(count - 16) * 0x1_0000 + this.read(16);
    this.left -= count;
    return bitsAt(this.#bytes, this.left, count);
  }

  firstCell({ log, cells }: Table): number {
    return cells[this.read(log)] as number;
  }

  nextCell({ cells }: Table, cell: number): number {
    return cells[(cell >> 16) + this.read((cell >> 8) & 0xff)] as number;
  }

  huffmanSymbol({ log, cells }: Table): number {
    const cell = cells[bitsAt(this.#bytes, this.left - log, log)] as number;
    this.left -= cell >> 8;
    return cell & 0xff;
  }
}

/** `counts` has the cells of each symbol. -1 is one cell at the table's end, for a rare symbol. */
export function fseTable(log: number, counts: readonly number[]): Table {
  const size = 1 << log;
  const cells = new Int32Array(size);
  let end = size;
  for (const [symbol, count] of counts.entries()) if (count === -1) cells[--end] = symbol;
  let at = 0;
  for (const [symbol, count] of counts.entries()) {
    for (let left = count; left > 0; left--) {
      cells[at] = symbol;
      do at = (at + (size >> 1) + (size >> 3) + 3) & (size - 1);
      while (at >= end);
    }
  }
  const states = counts.map(Math.abs);
  for (let cell = 0; cell < size; cell++) {
    const symbol = cells[cell] as number;
    const state = states[symbol] as number;
    states[symbol] = state + 1;
    const bits = log - highestBit(state);
    cells[cell] = symbol | (bits << 8) | (((state << bits) - size) << 16);
  }
  return { log, cells };
}

export function readFseTable(input: Input, logMax: number, symbols: number): Table {
  let position = 8 * input.at;
  const read = (count: number): number => {
    position += count;
    return bitsAt(input.bytes, position - count, count);
  };
  const log = 5 + read(4);
  check(log <= logMax);
  const counts: number[] = [];
  for (let left = 1 << log; left > 0; ) {
    // A value from 0 to left + 1. The small ones take one bit less.
    const bits = highestBit(left + 1);
    const smallValues = (2 << bits) - (left + 2);
    let value = read(bits);
    if (value >= smallValues && read(1) === 1) value += (1 << bits) - smallValues;
    counts.push(value - 1);
    left -= Math.abs(value - 1);
    for (let zeros = value === 1 ? 3 : 0; zeros === 3 && counts.length <= symbols; ) {
      zeros = read(2);
      for (let n = 0; n < zeros; n++) counts.push(0);
    }
    check(counts.length <= symbols);
  }
  input.skip(Math.ceil(position / 8) - input.at);
  return fseTable(log, counts);
}

export function readHuffmanTable(input: Input): Table {
  const weights = readWeights(input);
  const total = weights.reduce((sum, weight) => sum + ((1 << weight) >> 1), 0);
  const log = highestBit(total) + 1;
  // The last symbol's weight is implied: it fills the table.
  const rest = (1 << log) - total;
  check(total > 0 && log <= HUFFMAN_BITS_MAX && (rest & (rest - 1)) === 0);
  weights.push(highestBit(rest) + 1);
  const cells = new Int32Array(1 << log);
  let at = 0;
  for (let weight = 1; weight <= log; weight++) {
    for (let symbol = 0; symbol < weights.length; symbol++) {
      if (weights[symbol] !== weight) continue;
      for (let n = 1 << (weight - 1); n > 0; n--) cells[at++] = symbol | ((log + 1 - weight) << 8);
    }
  }
  return { log, cells };
}

function readWeights(input: Input): number[] {
  const header = input.byte();
  if (header >= 128) {
    const length = header - 127;
    const { bytes } = input.take(Math.ceil(length / 2));
    return Array.from({ length }, (_, n) => bitsAt(bytes, 4 * (n ^ 1), 4));
  }
  const packed = input.take(header);
  const table = readFseTable(packed, 6, HUFFMAN_BITS_MAX + 2);
  const bits = new BackwardBits(packed);
  // Two states take turns until the bits run out.
  const cells = [bits.firstCell(table), bits.firstCell(table)];
  check(bits.left >= 0);
  for (;;) {
    const next = bits.nextCell(table, cells.at(-2) as number);
    if (bits.left < 0) return cells.map((cell) => cell & 0xff);
    check(cells.push(next) <= 255);
  }
}
