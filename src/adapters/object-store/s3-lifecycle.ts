// Finds out whether a bucket's lifecycle rules will delete an object. Amazon says so in a header of each
// response. Other servers, such as Garage, send no such header, so their rules are read.

import type { LifecycleRule } from "@aws-sdk/client-s3";
import { DAY_MS } from "../../core/base/encoding/utc.ts";

const REREAD_MS = 60_000;
/** Each refusal may be a line in the server's audit log. */
const REREAD_REFUSED_MS = 3_600_000;

/** The parts of a response to GET, HEAD or PUT that say when the object expires. */
export interface ObjectFacts {
  readonly Expiration?: string | undefined;
  readonly VersionId?: string | undefined;
  readonly LastModified?: Date | undefined;
}

/** Resolves to null if the server refuses to show the rules. Rejects if another attempt may succeed. */
export type ReadRules = (signal: AbortSignal) => Promise<readonly LifecycleRule[] | null>;

export class BucketLifecycle {
  /** True if the last attempt could not read the rules, so that an expiry may go unnoticed. */
  isUnknown = false;
  readonly #read: ReadRules | null;
  #rules: readonly LifecycleRule[] = [];
  #rereadAtMs = 0;

  /** `read` is null for Amazon, whose header is reliable and needs no extra permission. */
  constructor(read: ReadRules | null) {
    this.#read = read;
  }

  /** Returns the rule and the date by which the bucket will delete an object, as the header has them, or null. */
  async findExpiry(key: string, facts: ObjectFacts, signal: AbortSignal): Promise<string | null> {
    const { Expiration: header, VersionId: version = "null", LastModified: written } = facts;
    const isAnnounced = header?.includes("expiry-date") === true;
    if (isAnnounced && (version === "null" || this.#read === null)) return header;
    if (this.#read === null) return null;
    // For a versioned object, other servers also announce harmless rules for old versions.
    if (isAnnounced || performance.now() >= this.#rereadAtMs) {
      const rules = await this.#read(signal);
      // Google answers in another format, whose rules have no status.
      this.isUnknown = rules === null || rules.some(({ Status }) => Status === undefined);
      this.#rules = rules ?? [];
      this.#rereadAtMs = performance.now() + (rules === null ? REREAD_REFUSED_MS : REREAD_MS);
    }
    const [first] = this.#rules
      .filter((rule) => covers(rule, key))
      .flatMap(({ ID: id = "", Expiration: { Days: days, Date: date } = {} }) => {
        const ms = days ? (written?.getTime() ?? Date.now()) + days * DAY_MS : date?.getTime();
        return ms === undefined ? [] : { id, ms };
      })
      .sort((a, b) => a.ms - b.ms);
    if (first === undefined) return null;
    const date = new Date(first.ms).toUTCString();
    return `expiry-date="${date}", rule-id="${encodeURIComponent(first.id)}"`;
  }

  /** Makes the next call read the rules again. */
  forget(): void {
    this.#rereadAtMs = 0;
  }
}

/** Cairn's objects have no tags. They have all sizes, so a rule for some sizes counts. */
function covers(
  { Status: status, Prefix: prefix, Filter: filter }: LifecycleRule,
  key: string,
): boolean {
  const needsTag = filter?.Tag?.Key !== undefined || (filter?.And?.Tags?.length ?? 0) > 0;
  const start = filter?.And?.Prefix ?? filter?.Prefix ?? prefix ?? "";
  return status === "Enabled" && !needsTag && key.startsWith(start);
}
