// The users and access rules, as the entries of the log have changed them, and their section of the
// checkpoint. src/api/service/access.ts decides by them.

import { concat } from "../base/encoding/bytes.ts";
import {
  count,
  decode,
  encode,
  type Layout,
  list,
  oneOf,
  record,
} from "../base/encoding/layout.ts";
import type { Fault } from "../base/faults.ts";
import type { LogIndex } from "../base/ids.ts";
import {
  type AccessChange,
  type AccessRule,
  CREDENTIAL,
  type CredentialName,
  compareRules,
  NO_CHANGE,
  NOT_ENABLED,
  RULE,
  type StoredCredential,
  subjectOfRule,
} from "../entries/access.ts";
import { type History, LATEST, Versioned, VersionedMap } from "./history.ts";
import type { Steps } from "./steps.ts";

export const USERS_MAX = 10_000;
export const RULES_MAX = 20_000;
const SLICE_ROWS = 500;

/** "suspended": the log was restored, and may lack revocations. Only its denials count. */
export type AccessMode = "off" | "on" | "suspended";

export interface AccessCheckpoint {
  readonly mode: AccessMode;
  /** Sorted by user and mechanism. */
  readonly credentials: readonly StoredCredential[];
  /** Sorted by subject, and then by `compareRules`. */
  readonly rules: readonly AccessRule[];
}

/** The table as of one entry. */
export interface AccessView {
  /** Returns the same object until an entry changes anything. */
  summary(): { readonly mode: AccessMode; readonly users: number; readonly rules: number };
  /** Returns the same array until an entry changes it. */
  rulesOf(subject: string): readonly AccessRule[];
  credentialsOf(user: string): readonly StoredCredential[];
  all(): AccessCheckpoint;
}

export type AccessViews = Readonly<Record<"committed" | "latest", AccessView>>;

const NONE: readonly never[] = [];
/**
 * Caches of each table version's lists, keyed by its summary, and of their encoded checkpoint
 * section. PERF: a single node takes a checkpoint after each change of a topic, and a listing asks
 * once for each page.
 */
const listed = new WeakMap<object, AccessCheckpoint>();
const encoded = new WeakMap<AccessCheckpoint, Uint8Array>();

export class AccessTable implements AccessViews {
  readonly committed: AccessView;
  readonly latest: AccessView;
  readonly #summary: Versioned<ReturnType<AccessView["summary"]>>;
  readonly #rules: VersionedMap<string, readonly AccessRule[]>;
  readonly #users: VersionedMap<string, readonly StoredCredential[]>;

  constructor(history: History, from: AccessCheckpoint | undefined) {
    this.#summary = new Versioned(history, { mode: from?.mode ?? "off", users: 0, rules: 0 });
    this.#rules = new VersionedMap(history);
    this.#users = new VersionedMap(history);
    this.committed = this.#viewAt(() => history.committed);
    this.latest = this.#viewAt(() => LATEST);
    if (from !== undefined)
      this.accept({ ...NO_CHANGE, setCredentials: from.credentials, addRules: from.rules });
  }

  #viewAt(index: () => LogIndex): AccessView {
    return {
      summary: () => this.#summary.at(index()),
      rulesOf: (subject) => this.#rules.get(subject, index()) ?? NONE,
      credentialsOf: (user) => this.#users.get(user, index()) ?? NONE,
      all: () => this.#allAt(index()),
    };
  }

  /** Why the leader must not append the change; null if it may. */
  check(change: AccessChange): Fault | null {
    const refused = (what: string): Fault => ({ code: "change-refused", what });
    const { mode, users } = this.#summary.latest;
    if (mode === "off" && change.act !== "enable") return refused(NOT_ENABLED);
    const names = change.setCredentials.map(({ user }) => user);
    const added = new Set(names.filter((user) => this.#users.get(user) === undefined));
    if (users + added.size > USERS_MAX) return refused(`the log holds at most ${USERS_MAX} users`);
    if (this.#rulesAfter(change).total <= RULES_MAX) return null;
    return refused(`the log holds at most ${RULES_MAX} rules: remove some, or use prefixes`);
  }

  accept(change: AccessChange): void {
    for (const user of change.removeUsers) this.#users.delete(user);
    for (const name of change.removeCredentials) this.#replace(name, []);
    for (const credential of change.setCredentials) this.#replace(credential, [credential]);
    const { changed, total } = this.#rulesAfter(change);
    for (const [subject, rules] of changed)
      this.#rules.set(subject, rules.length > 0 ? rules : undefined);
    const { mode } = this.#summary.latest;
    // A script that enables at each start must not end a suspension.
    const turnsOn = change.act === (mode === "off" ? "enable" : "resume");
    this.#summary.set({ mode: turnsOn ? "on" : mode, users: this.#users.size, rules: total });
  }

  /** The log was restored or recovered. */
  suspend(): void {
    const { latest } = this.#summary;
    if (latest.mode === "on") this.#summary.set({ ...latest, mode: "suspended" });
  }

  #replace({ user, mechanism }: CredentialName, by: readonly StoredCredential[]): void {
    const others = this.latest.credentialsOf(user).filter((each) => each.mechanism !== mechanism);
    const all = others.concat(by).sort((a, b) => (a.mechanism < b.mechanism ? -1 : 1));
    this.#users.set(user, all.length > 0 ? all : undefined);
  }

  /** The new rules of the subjects that a change names, and the number of all rules. */
  #rulesAfter(change: AccessChange): { changed: Map<string, AccessRule[]>; total: number } {
    const { rulesOf, summary } = this.latest;
    const changed = new Map<string, AccessRule[]>();
    for (const user of change.removeUsers)
      changed.set(
        user,
        rulesOf(user).filter(({ permission }) => permission === "deny"),
      );
    const replace = (rule: AccessRule, ...by: AccessRule[]): void => {
      const subject = subjectOfRule(rule);
      const rules = changed.get(subject) ?? [...rulesOf(subject)];
      const at = positionOf(rule, rules);
      rules.splice(
        at,
        rules[at] !== undefined && compareRules(rules[at], rule) === 0 ? 1 : 0,
        ...by,
      );
      changed.set(subject, rules);
    };
    for (const rule of change.removeRules) replace(rule);
    for (const rule of change.addRules) replace(rule, rule);
    let total = summary().rules;
    for (const [subject, rules] of changed) total += rules.length - rulesOf(subject).length;
    return { changed, total };
  }

  checkpointed(index: LogIndex): AccessCheckpoint | undefined {
    return this.#summary.at(index).mode === "off" ? undefined : this.#allAt(index);
  }

  #allAt(index: LogIndex): AccessCheckpoint {
    const summary = this.#summary.at(index);
    return listed.getOrInsertComputed(summary, () => ({
      mode: summary.mode,
      credentials: joined(this.#users.values(index), ({ user }) => user),
      rules: joined(this.#rules.values(index), subjectOfRule),
    }));
  }
}

/** The number of sorted rules that come before this one. */
function positionOf(rule: AccessRule, rules: readonly AccessRule[]): number {
  let [low, high] = [0, rules.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compareRules(rules[middle] as AccessRule, rule) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Joins lists in the order of their names. No list is empty. */
function joined<Row>(lists: readonly (readonly Row[])[], nameOf: (row: Row) => string): Row[] {
  const named = new Map(lists.map((rows) => [nameOf(rows[0] as Row), rows]));
  return [...named.keys()].sort().flatMap((name) => named.get(name) ?? NONE);
}

const MODE = oneOf<AccessMode>("off", "on", "suspended");
const SECTION = record<AccessCheckpoint>({
  mode: MODE,
  credentials: list(CREDENTIAL),
  rules: list(RULE),
});

export function* encodeAccess(table: AccessCheckpoint): Steps<Uint8Array> {
  const bytes =
    encoded.get(table) ??
    concat([
      encode(MODE, table.mode),
      ...(yield* encodeList(CREDENTIAL, table.credentials)),
      ...(yield* encodeList(RULE, table.rules)),
    ]);
  encoded.set(table, bytes);
  return bytes;
}

function* encodeList<Row>(layout: Layout<Row>, rows: readonly Row[]): Steps<Uint8Array[]> {
  const parts = [encode(count(), rows.length)];
  for (let from = 0; from < rows.length; from += SLICE_ROWS) {
    const slice = rows.slice(from, from + SLICE_ROWS);
    const bytes = concat(slice.map((row) => encode(layout, row)));
    parts.push(bytes);
    yield bytes.length;
  }
  return parts;
}

/** Null if the bytes are invalid. */
export function decodeAccess(bytes: Uint8Array): AccessCheckpoint | null {
  return decode(SECTION, bytes);
}
