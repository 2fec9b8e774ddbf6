// How an agent is set up, as it reports that to the other members. It has digests and the names of
// settings, but nothing that is derived from a password, and no text of an error.

export interface MemberSetup {
  readonly version: string;
  /** What must be the same on all members that have it, by the code of its finding. */
  readonly digests: Readonly<Record<string, string>>;
  /** The member's digests after its next start. */
  readonly nextDigests: Readonly<Record<string, string>>;
  /** The problems of this member alone: a detail, or "", by their code. Every client may read it. */
  readonly problems: Readonly<Record<string, string>>;
  /** The addresses in its setting `peers`, by name. */
  readonly peers: Readonly<Record<string, string>>;
  /** The subjects of rules that have no password, and are known to have a certificate. */
  readonly certified: readonly string[];
  /** 0 without scheduled backups. */
  readonly backupEveryMs: number;
  /** When the newest backup that it knows began, when its last attempt failed, and when it started. 0: never. */
  readonly backupMs: number;
  readonly backupFailedMs: number;
  readonly startedMs: number;
}

export const EMPTY_SETUP: MemberSetup = {
  version: "",
  digests: {},
  nextDigests: {},
  problems: {},
  peers: {},
  certified: [],
  backupEveryMs: 0,
  backupMs: 0,
  backupFailedMs: 0,
  startedMs: 0,
};

export interface ReportedSetup extends MemberSetup {
  readonly name: string;
  /** The sender's clock minus that of the member that got the report. */
  readonly clockAheadMs: number;
}

/** From parsed JSON. A field that is missing or has another type counts as empty. */
export function setupOf(given: object): MemberSetup {
  const fields = Object.entries(EMPTY_SETUP).map(([name, empty]: [string, unknown]) => {
    const value: unknown = (given as Record<string, unknown>)[name] ?? empty;
    const fits =
      typeof value === typeof empty &&
      Array.isArray(value) === Array.isArray(empty) &&
      (typeof value !== "object" ||
        Object.values(value as object).every((item) => typeof item === "string"));
    return [name, fits ? value : empty];
  });
  return Object.fromEntries(fields);
}
