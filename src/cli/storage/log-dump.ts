// `cairn log dump`: prints the log entries of a stopped node, one per line. An entry with a corrupt
// body is printed by its header. Where a segment cannot be read any further, the command stops with
// an error.

import { REAL_PACKING } from "../../adapters/packing.ts";
import type { LogIndex, Position } from "../../base/ids.ts";
import { listedSpanOf } from "../../entries/abort-list.ts";
import { bodyOf, type EntryHead, isMarker, spanOf } from "../../entries/entry.ts";
import { recordsOfBody } from "../../entries/entry-records.ts";
import { storeFile } from "../../log/format/file-names.ts";
import type { StoreVerdict } from "../../log/recovery/store-scan.ts";
import { textOrBase64 } from "../../notation/record-json.ts";
import { archivedFrames, describeRange } from "../../offline/archived-frames.ts";
import { type LogFiles, withLogFiles } from "../../offline/log-files.ts";
import { PartitionNames } from "../../offline/partition-names.ts";
import { TransactionOutcomes } from "../../offline/transaction-outcomes.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { Output } from "../../terminal/terminal.ts";

export interface DumpFlags {
  readonly from?: string;
  readonly count?: string;
  readonly values?: boolean;
  readonly json?: boolean;
}

/** An entry that waits to be printed. A chunk's entries are printed before the next is read. */
interface Found {
  readonly head: EntryHead;
  /** Null in the archive. */
  readonly position: Position | null;
  readonly body: () => Promise<Uint8Array>;
  /** Its body is corrupt. */
  readonly isCorrupt: boolean;
}

export async function runDump(directory: string, flags: DumpFlags): Promise<void> {
  const from = countOf("--from", flags.from ?? "1");
  const count =
    flags.count === undefined ? Number.MAX_SAFE_INTEGER : countOf("--count", flags.count);
  const output = new Output();
  await withLogFiles(directory, "read", async (files, advance) => {
    const dump = new Dump(files, output, flags, {
      from,
      count,
      names: await PartitionNames.of(files),
    });
    await dump.archive();
    let before = files.archive.bytes;
    const bases = files.bases;
    for (const [at, base] of bases.entries()) {
      if (dump.isDone) break;
      const next = bases[at + 1];
      if (next === undefined || next > from)
        await dump.segment(base, next ?? null, (bytes) => advance(before + bytes));
      before += files.sizes.get(storeFile(base)) ?? 0;
    }
  });
  await output.flush();
}

class Dump {
  readonly #files: LogFiles;
  readonly #output: Output;
  readonly #flags: DumpFlags;
  readonly #from: number;
  readonly #names: PartitionNames;
  readonly #outcomes: TransactionOutcomes;
  #left: number;

  constructor(
    files: LogFiles,
    output: Output,
    flags: DumpFlags,
    { from, count, names }: { from: number; count: number; names: PartitionNames },
  ) {
    this.#names = names;
    this.#outcomes = new TransactionOutcomes(files);
    this.#files = files;
    this.#output = output;
    this.#flags = flags;
    this.#from = from;
    this.#left = count;
  }

  get isDone(): boolean {
    return this.#left === 0;
  }

  async archive(): Promise<void> {
    for await (const { entries, lost } of archivedFrames(this.#files, this.#from)) {
      if (lost !== undefined) {
        await this.#output.flush();
        throw new CommandError(
          `${describeRange(lost)} cannot be read; continue with --from ${lost.last + 1}`,
        );
      }
      for (const head of entries.slice(0, this.#left)) {
        await this.#print({
          head,
          position: null,
          body: async () => bodyOf(head),
          isCorrupt: false,
        });
      }
      if (this.isDone) return;
    }
  }

  async segment(
    base: LogIndex,
    next: LogIndex | null,
    advance: (bytes: number) => void,
  ): Promise<void> {
    const header = await this.#files.header(base);
    if (header === null) {
      throw new CommandError(`segment ${base}: its header cannot be read; see cairn log verify`);
    }
    const found: Found[] = [];
    const visit = (head: EntryHead, position: Position, isCorrupt: boolean) => {
      this.#names.add(head);
      if (head.index < this.#from || found.length >= this.#left) return;
      found.push({ head, position, body: () => this.#files.body(base, position, head), isCorrupt });
    };
    const passed = async (bytes: number) => {
      advance(bytes);
      for (const one of found.splice(0)) await this.#print(one);
    };
    const { verdict, point } = await this.#files.scan(base, header, {
      truncateFrom: null,
      visit,
      passed,
    });
    if (this.isDone) return;
    checkVerdict(base, verdict);
    if (next === null || next === point.index + 1) return;
    throw new CommandError(`entry ${point.index + 1} cannot be read; see cairn log verify`);
  }

  async #print({ head, position, body: readBody, isCorrupt }: Found): Promise<void> {
    this.#left--;
    const { values, json } = this.#flags;
    const span = spanOf(head);
    const isBatch = values === true && !isCorrupt && span !== null && !isMarker(head);
    const transaction = await this.#outcomes.of(head);
    const place = this.#placeOf(head);
    const body = isBatch ? await readBody() : null;
    const records = body === null ? null : (recordsOfBody(head, body, REAL_PACKING) ?? []);
    if (json === true) {
      const shown = records?.map(({ key, value, isNull, createdMs }) => ({
        ...(key === null ? {} : textOrBase64("key", key)),
        ...textOrBase64("value", value),
        isNull,
        createdMs,
      }));
      const facts = {
        ...factsOf(head, position),
        ...place.facts,
        transaction,
        ...(isCorrupt ? { hole: true } : {}),
        ...(shown === undefined ? {} : { records: shown }),
      };
      await this.#output.line(JSON.stringify(facts));
      return;
    }
    const corrupt = isCorrupt ? "  corrupt body" : "";
    const outcome = transaction === undefined ? "" : `  transaction ${transaction}`;
    await this.#output.line(`${lineOf(head, position, place.text)}${outcome}${corrupt}`);
    for (const { offsetDelta, value } of records ?? []) {
      await this.#output.line(
        `    ${(span ?? head).offset + offsetDelta}  ${JSON.stringify(textOrBase64("value", value))}${outcome}`,
      );
    }
  }

  /** The partition of records of a topic, and their offsets there; or how a topic changes. */
  #placeOf(head: EntryHead): { readonly text: string; readonly facts: object } {
    const { control } = head;
    const span = listedSpanOf(head) ?? head.partition;
    if (control?.kind === "topic") {
      return { text: `${control.change.kind} ${control.change.name} `, facts: {} };
    }
    if (span === undefined) return { text: "", facts: {} };
    const { id, offset, count } = span;
    const name = this.#names.get(id);
    const text = name === null ? `partition id ${id}` : `${name.topic}/${name.partition}`;
    return { text: `${text} `, facts: { offset, count, ...name, partitionId: id } };
  }
}

function checkVerdict(base: LogIndex, verdict: StoreVerdict): void {
  if (verdict.kind === "clean" || verdict.kind === "torn-tail") return;
  throw new CommandError(`segment ${base}: ${verdict.what}; see cairn log verify`);
}

function factsOf(head: EntryHead, position: Position | null): Record<string, unknown> {
  const { index, term, kind, offset, count, timestamp, bodyLength, codec } = head;
  const { producerId, epoch, sequence, control } = head;
  const producer = producerId === 0 ? {} : { producerId, epoch, sequence };
  const controlField = control === undefined ? {} : { control };
  const time = new Date(timestamp).toISOString();
  return {
    index,
    term,
    kind,
    offset,
    count,
    time,
    position,
    bodyLength,
    codec,
    ...producer,
    ...controlField,
  };
}

function lineOf(head: EntryHead, position: Position | null, place: string): string {
  const { index, term, kind, timestamp, bodyLength } = head;
  const { offset, count } = head.partition ?? head;
  const what = count === 0 ? `${offset}` : `${offset}..${offset + count - 1}`;
  const time = new Date(timestamp).toISOString();
  const by =
    head.producerId === 0 ? "" : `  producer ${head.producerId}/${head.epoch}/${head.sequence}`;
  return `${index}  term ${term}  ${kind}  ${place}${what}  ${time}  ${bodyLength} B ${position === null ? "archived" : `at ${position}`}${by}`;
}

export function countOf(flag: string, text: string): number {
  const count = Number(text);
  if (Number.isSafeInteger(count) && count >= 0 && text.trim() !== "") return count;
  throw new CommandError(`${flag}: expected a whole number, got "${text}"`, EXIT.usage);
}
