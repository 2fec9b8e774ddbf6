// Reads the stream of a backup and checks that it is complete: the length and checksum of each
// file, and the number of files at the end.

import type { BackupFile, BackupHead } from "../api/proto/generated/messages.ts";
import { RPC } from "../api/proto/rpcs.ts";
import { crc32c } from "../core/base/encoding/crc32c.ts";
import type { Channel } from "./connection/channel.ts";
import { CairnError } from "./errors.ts";

/** What an earlier backup has; 0 for none. */
export interface KnownBackup {
  /** The index of the entry before its first. A server with an archive ignores it. */
  readonly baseIndex: number;
  /** The index of its last entry. A server with an archive ignores it. */
  readonly lastIndex: number;
  /** Where its archived frames end. */
  readonly framesIndex?: number;
  /** The size of its archived frames. */
  readonly framesBytes?: number;
}

/** One head, and then for each file its bytes in order, followed by its name. */
export type BackupEvent =
  | { readonly kind: "head"; readonly head: BackupHead }
  | { readonly kind: "bytes"; readonly bytes: Uint8Array }
  | { readonly kind: "file"; readonly file: BackupFile };

/** Ends only when the backup is complete, and throws a CairnError otherwise. */
export async function* readBackup(
  channel: Channel,
  connectMs: number,
  signal: AbortSignal,
  asked: KnownBackup & { readonly isScheduled: boolean },
): AsyncGenerator<BackupEvent, void, undefined> {
  const { path, request, response } = RPC.Backup;
  const bytes = request.encode({ framesIndex: 0, framesBytes: 0, ...asked, version: 2 });
  const call = await channel.stream(path, bytes, connectMs, signal);
  const check = new BackupCheck(channel.address);
  for await (const message of channel.messages(call, response.decode, signal)) {
    if (message.kind === "end") {
      check.end(message.end.files);
      return;
    }
    if (message.kind === "bytes") check.bytes(message.bytes);
    else if (message.kind === "file") check.file(message.file);
    yield message;
  }
  throw check.incomplete("the stream ended before the backup did");
}

class BackupCheck {
  readonly #address: string;
  /** The length of the current file. */
  #length = 0;
  #crc = 0;
  #files = 0;

  constructor(address: string) {
    this.#address = address;
  }

  bytes(bytes: Uint8Array): void {
    this.#length += bytes.length;
    this.#crc = crc32c(bytes, this.#crc);
  }

  file({ name, length, crc }: BackupFile): void {
    if (length !== this.#length || crc !== this.#crc) {
      const got = `${this.#length} bytes with checksum ${this.#crc} were received`;
      throw this.incomplete(`${name} has ${length} bytes with checksum ${crc}, but ${got}`);
    }
    this.#length = 0;
    this.#crc = 0;
    this.#files++;
  }

  end(files: number): void {
    if (files === this.#files && this.#length === 0) return;
    throw this.incomplete(`${files} files were sent, but ${this.#files} were received`);
  }

  incomplete(what: string): CairnError {
    return new CairnError("unreachable", `${this.#address}: ${what}`);
  }
}
