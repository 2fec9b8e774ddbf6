// Decompresses Zstandard (RFC 8878), which Node.js 20 lacks. It has no dictionaries, and skips the
// optional content checksum: a batch has its own. The package fzstd is not used because it
// allocates and copies whatever lengths a stream declares.

import { check, Input, type Output } from "./streams.ts";
import {
  BackwardBits,
  fseTable,
  readFseTable,
  readHuffmanTable,
  type Table,
} from "./zstd-entropy.ts";

const MAGIC = 0xfd2f_b528;
/** Without its last four bits. */
const SKIPPABLE_MAGIC = 0x184_d2a5;
const BLOCK_BYTES_MAX = 128 * 1024;
/** Consumers refuse larger windows by default. */
const WINDOW_LOG_MAX = 27;
/** Each block may build new tables, however little it produces. */
const BLOCKS_MAX = 8192;

/** The types of blocks and of literals. */
const [RAW, RUN, COMPRESSED] = [0, 1, 2];

/** One of the three numbers of a sequence. A symbol stands for a base, to which bits are added. */
interface Code {
  readonly bases: readonly number[];
  readonly extraBits: readonly number[];
  readonly logMax: number;
  readonly predefined: Table;
}

function code(first: number, extraBits: number[], logMax: number, predefined: Table): Code {
  const bases = [first];
  for (const bits of extraBits) bases.push((bases.at(-1) as number) + (1 << bits));
  return { bases, extraBits, logMax, predefined };
}

const times = (count: number, value: number): number[] => new Array<number>(count).fill(value);
const range = (first: number, last: number): number[] =>
  times(last - first + 1, first).map((value, n) => value + n);

const LITERAL_LENGTH = code(
  0,
  [...times(16, 0), 1, 1, 1, 1, 2, 2, 3, 3, 4, ...range(6, 16)],
  9,
  fseTable(6, [
    4,
    3,
    ...times(11, 2),
    1,
    1,
    1,
    ...times(9, 2),
    3,
    2,
    ...times(5, 1),
    ...times(4, -1),
  ]),
);
const OFFSET = code(
  1,
  range(0, 29),
  8,
  fseTable(5, [...times(6, 1), 2, 2, 2, ...times(15, 1), ...times(5, -1)]),
);
const MATCH_LENGTH = code(
  3,
  [...times(32, 0), 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, ...range(7, 16)],
  9,
  fseTable(6, [1, 4, 3, ...times(6, 2), ...times(37, 1), ...times(7, -1)]),
);

export function unzstd(input: Input, output: Output): void {
  let blocks = 0;
  while (input.left > 0) {
    const magic = input.uint(4);
    if (magic >>> 4 === SKIPPABLE_MAGIC) {
      input.skip(input.uint(4));
      continue;
    }
    check(magic === MAGIC);
    const { declared, hasChecksum } = readFrameHeader(input);
    output.windowStart = output.length;
    const frame = new Frame(output);
    do check(++blocks <= BLOCKS_MAX);
    while (frame.readBlock(input));
    check(declared === null || declared === output.length - output.windowStart);
    if (hasChecksum) input.skip(4);
  }
}

function readFrameHeader(input: Input): { declared: number | null; hasChecksum: boolean } {
  const flags = input.byte();
  const isSingleSegment = (flags & 0x20) !== 0;
  if (!isSingleSegment) check(10 + (input.byte() >> 3) <= WINDOW_LOG_MAX);
  const dictionary = input.uint((1 << (flags & 3)) >> 1);
  check(dictionary === 0 && (flags & 0x08) === 0);
  const sizeBytes = 1 << (flags >> 6);
  const hasSize = sizeBytes > 1 || isSingleSegment;
  const declared = hasSize ? input.uint(sizeBytes) + (sizeBytes === 2 ? 256 : 0) : null;
  return { declared, hasChecksum: (flags & 0x04) !== 0 };
}

/** Reads the blocks of a frame. A block may reuse the tables and distances of earlier ones. */
class Frame {
  readonly #output: Output;
  readonly #tables = new Map<Code, Table>();
  readonly #distances: [number, number, number] = [1, 4, 8];
  #huffman: Table | null = null;

  constructor(output: Output) {
    this.#output = output;
  }

  /** Returns whether more blocks follow. */
  readBlock(input: Input): boolean {
    const output = this.#output;
    const start = output.length;
    const header = input.uint(3);
    const type = (header >> 1) & 3;
    const size = header >> 3;
    check(type <= COMPRESSED && size <= BLOCK_BYTES_MAX);
    if (type === RAW) output.literal(input, size);
    else if (type === RUN) output.fill(input.byte(), size);
    else {
      const block = input.take(size);
      const literals = this.#readLiterals(block);
      this.#readSequences(block, literals);
      output.literal(literals, literals.left);
      check(block.left === 0 && output.length - start <= BLOCK_BYTES_MAX);
    }
    return (header & 1) === 0;
  }

  #readLiterals(block: Input): Input {
    const first = block.byte();
    const type = first & 3;
    const format = (first >> 2) & 3;
    if (type === RAW || type === RUN) {
      const size = format & 1 ? (first >> 4) + 16 * block.uint((format + 1) / 2) : first >> 3;
      check(size <= BLOCK_BYTES_MAX);
      return type === RAW ? block.take(size) : new Input(new Uint8Array(size).fill(block.byte()));
    }
    // Two sizes of 10, 14 or 18 bits each.
    const moreBytes = Math.max(2, format + 1);
    const sizes = (first >> 4) + 16 * block.uint(moreBytes);
    const scale = 1 << (2 + 4 * moreBytes);
    const packed = block.take(Math.floor(sizes / scale));
    if (type === COMPRESSED) this.#huffman = readHuffmanTable(packed);
    const table = this.#huffman;
    check(table !== null && sizes % scale <= BLOCK_BYTES_MAX);
    const literals = new Uint8Array(sizes % scale);
    const lengths = format === 0 ? [] : [packed.uint(2), packed.uint(2), packed.uint(2)];
    const streams = [...lengths.map((length) => packed.take(length)), packed];
    const share = Math.ceil(literals.length / streams.length);
    let at = 0;
    for (const stream of streams) {
      const bits = new BackwardBits(stream);
      const end = Math.min(at + share, literals.length);
      while (at < end) literals[at++] = bits.huffmanSymbol(table);
      check(bits.left === 0);
    }
    return new Input(literals);
  }

  #readSequences(block: Input, literals: Input): void {
    let left = block.byte();
    if (left === 255) left = 0x7f00 + block.uint(2);
    else if (left >= 128) left = ((left - 128) << 8) + block.byte();
    if (left === 0) return;
    const modes = block.byte();
    check((modes & 3) === 0);
    const literalTable = this.#readTable(block, LITERAL_LENGTH, modes >> 6);
    const offsetTable = this.#readTable(block, OFFSET, (modes >> 4) & 3);
    const matchTable = this.#readTable(block, MATCH_LENGTH, (modes >> 2) & 3);
    const bits = new BackwardBits(block);
    let literalCell = bits.firstCell(literalTable);
    let offsetCell = bits.firstCell(offsetTable);
    let matchCell = bits.firstCell(matchTable);
    for (;;) {
      const offset = readValue(bits, OFFSET, offsetCell);
      const matchLength = readValue(bits, MATCH_LENGTH, matchCell);
      const literalLength = readValue(bits, LITERAL_LENGTH, literalCell);
      this.#output.literal(literals, literalLength);
      this.#output.copy(this.#distanceOf(offset, literalLength), matchLength);
      if (--left === 0) break;
      literalCell = bits.nextCell(literalTable, literalCell);
      matchCell = bits.nextCell(matchTable, matchCell);
      offsetCell = bits.nextCell(offsetTable, offsetCell);
    }
    check(bits.left === 0);
  }

  /** The modes are: predefined, a single symbol, described here, and as before. */
  #readTable(block: Input, of: Code, mode: number): Table {
    const symbols = of.extraBits.length;
    if (mode === 0) this.#tables.set(of, of.predefined);
    else if (mode === 1) {
      const symbol = block.byte();
      check(symbol < symbols);
      this.#tables.set(of, { log: 0, cells: Int32Array.of(symbol) });
    } else if (mode === 2) this.#tables.set(of, readFseTable(block, of.logMax, symbols));
    const table = this.#tables.get(of);
    check(table !== undefined);
    return table;
  }

  /** The offsets 1 to 3 name recent distances (section 3.1.1.5). */
  #distanceOf(offset: number, literalLength: number): number {
    const recent = this.#distances;
    const place = literalLength === 0 ? offset : offset - 1;
    const distance = offset > 3 ? offset - 3 : (recent[place] ?? recent[0] - 1);
    if (place > 1) recent[2] = recent[1];
    if (place > 0) recent[1] = recent[0];
    recent[0] = distance;
    return distance;
  }
}

function readValue(bits: BackwardBits, { bases, extraBits }: Code, cell: number): number {
  return (bases[cell & 0xff] as number) + bits.read(extraBits[cell & 0xff] as number);
}
