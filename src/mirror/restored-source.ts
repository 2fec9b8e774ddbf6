// Finds out whether a source partition is still the log from which the target was copied, and whether
// the target has its records already. A copy that went on after a restore would skip or repeat records.

import { createHash } from "node:crypto";
import type { ReadRecord, TopicDescription } from "../client/client.ts";
import { quoted } from "../core/base/encoding/shell-word.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { findOtherMirrors, type Sample, topicPrefix } from "./positions.ts";
import type { MirrorSession } from "./session.ts";
import { MirrorError, nullIf } from "./side.ts";

export class RestoreChecks {
  readonly #session: MirrorSession;
  readonly #to: TopicDescription;
  readonly #partition: number;

  constructor(session: MirrorSession, to: TopicDescription, partition: number) {
    this.#session = session;
    this.#to = to;
    this.#partition = partition;
  }

  /** Partitions may begin with the same record, so the hash includes the partition. */
  sample({ offset, timestampMs, value }: ReadRecord): Sample {
    const { name } = this.#to;
    const log = name === DEFAULT_TOPIC ? "" : `${name}/${this.#partition} `;
    const hash = createHash("sha256").update(`${log}${offset} ${timestampMs} `).update(value);
    return { hash: hash.digest("hex").slice(0, 16), offset };
  }

  /** Rejects if the source ends before `next`. Asks again, because another instance may have copied newer records. */
  async checkEnd(from: TopicDescription, next: number): Promise<void> {
    const topic = await this.#session.source.describeAgain(from);
    const end = topic.partitions[this.#partition]?.endOffset;
    if (end === undefined || end >= next) return;
    const why = `it ends at offset ${end}, and the target has its records up to ${next}`;
    throw restoredError(from.name, why);
  }

  /** Rejects if the source has other records than these at their offsets. */
  async checkSamples(from: TopicDescription, samples: readonly Sample[]): Promise<void> {
    for (const { hash, offset } of samples) {
      const record = await this.#recordAt(offset);
      if (record === null || this.sample(record).hash === hash) continue;
      // The read may have found a new topic of this name.
      await this.#session.source.describeAgain(from);
      const why = `it has another record at offset ${offset} than the target got`;
      throw restoredError(from.name, why);
    }
  }

  /** Rejects if the target has the records of a new copy already. It would begin at `base`. */
  async checkNewCopy(base: number): Promise<void> {
    const { known, name: own } = this.#session;
    if ((this.#to.partitions[this.#partition]?.endOffset ?? 0) === 0) return;
    const others = findOtherMirrors(known, own, this.#to);
    const first = others.length === 0 ? null : await this.#recordAt(base);
    const ending = first && `/${this.sample(first).hash}`;
    const twin = others.find((other) => {
      const prefix = `${topicPrefix(other.name, this.#to.name)}/`;
      return ending && known.some(({ name }) => name.startsWith(prefix) && name.endsWith(ending));
    });
    if (twin !== undefined) throw otherMirrorError(this.#to.name, twin.name);
    await this.#checkSharedHistory(base);
  }

  /** Rejects if one cluster was restored from the other's backup: both have the same records. */
  async #checkSharedHistory(base: number): Promise<void> {
    const { target, notice } = this.#session;
    const { name: topic, partitions } = this.#to;
    const { startOffset = 0, endOffset = 0 } = partitions[this.#partition] ?? {};
    const from = Math.max(base, startOffset);
    if (from >= endOffset) return;
    const reading = target.read(topic, this.#partition, { from, limit: 1 });
    const read = await target.call(() => reading.next().catch(nullIf("permission-denied")));
    if (read === null) {
      const what = `partition ${this.#partition} has records that the mirror may not read`;
      const message = `target: ${what}; any that the source has too are repeated`;
      notice({ topic, code: "target-not-empty", message });
    }
    if (!read?.value) return;
    const [copy, original] = [read.value, await this.#recordAt(read.value.offset)];
    // Tells a restored record from a mirrored one: the mirror adds a missing `createdMs`, and a
    // restore does not.
    if (original === null || original.createdMs !== copy.createdMs) return;
    if (this.sample(original).hash !== this.sample(copy).hash) return;
    const what = "one side has the other's records from a backup, and the mirror would repeat them";
    throw new MirrorError("target", "shared-history", `${what}; ${startAgain(topic)}`);
  }

  /** Null if the record was trimmed or compacted. */
  #recordAt(from: number): Promise<ReadRecord | null> {
    const { source } = this.#session;
    return source.call(async () => {
      const reading = source.read(this.#to.name, this.#partition, { from, limit: 1 });
      const read = await reading.next().catch(nullIf("offset-out-of-range"));
      return read?.value?.offset === from ? read.value : null;
    });
  }
}

export function restoredError(topic: string, why: string): MirrorError {
  const what = "it was restored from a backup, or is a new cluster";
  return new MirrorError("source", "source-restored", `${what}: ${why}; ${startAgain(topic)}`);
}

export function otherMirrorError(topic: string, mirror: string, hint = ""): MirrorError {
  const how = `if only the name has changed, use --name ${quoted(mirror)}${hint}`;
  return restoredError(topic, `the target has its records from the mirror ${mirror} (${how})`);
}

export function startAgain(topic: string): string {
  if (topic !== DEFAULT_TOPIC)
    return "the target may have the only copy of newer records, so save them first; then, to copy the topic again, delete it at the target";
  return "to continue, name the first offset that the target lacks: --name NEW --begin OFFSET";
}
