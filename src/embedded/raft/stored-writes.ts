// The file of a RaftMember: one record (records.ts) for each write. Its parts are a head in JSON, the
// snapshot or nothing, and the entries.

import { EMPTY_BYTES } from "../../core/base/encoding/bytes.ts";
import type { Entry, LogWrite } from "../../core/entries/entry.ts";
import { decodeEntry, decodeJson, decodeSnapshot, encodeJson, encodeSnapshot } from "./codecs.ts";
import { decodeRecord, encodeRecord, findRecordEnd } from "./records.ts";

export interface StoredWrite extends Omit<LogWrite, "writeId"> {
  readonly id: string;
  readonly clusterId: string;
}

const FORMAT = 1;

export function encodeWrite({ install, entries, ...head }: StoredWrite): Uint8Array {
  const snapshot = install === undefined ? EMPTY_BYTES : encodeSnapshot(install);
  const frames = entries.map(({ frame }) => frame);
  return encodeRecord([encodeJson({ format: FORMAT, ...head }), snapshot, ...frames]);
}

/**
 * Leaves out a last record that is incomplete, because a crash has interrupted its write. Throws for any
 * other damage: a member that has forgotten a vote or an entry could lose committed commands.
 */
export function decodeWrites(file: Uint8Array): StoredWrite[] {
  const writes: StoredWrite[] = [];
  for (let at = 0; at < file.length;) {
    const end = findRecordEnd(file, at);
    const parts = end === null ? null : decodeRecord(file.subarray(at, end));
    if (end === null || parts === null) {
      if (!hasRecordFrom(file, end ?? at + 1)) break;
      throw new Error(
        `the stored log is damaged at byte ${at}: let a member with a new id join instead`,
      );
    }
    writes.push(decodeWrite(parts, at));
    at = end;
  }
  return writes;
}

function hasRecordFrom(file: Uint8Array, from: number): boolean {
  for (let at = from; at < file.length; at++) if (findRecordEnd(file, at) !== null) return true;
  return false;
}

function decodeWrite([json, snapshot, ...frames]: readonly Uint8Array[], at: number): StoredWrite {
  const head = decodeJson<StoredWrite & { format: number }>(json);
  const install = snapshot?.length ? decodeSnapshot(snapshot) : undefined;
  const entries = frames.map(decodeEntry);
  if (head?.format !== FORMAT || install === null || entries.includes(null))
    throw new Error(`the stored log has a record of an unknown format at byte ${at}`);
  return { ...head, ...(install && { install }), entries: entries as Entry[] };
}
