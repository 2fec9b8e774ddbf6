// A mutant is one edit of the sources that adds a bug.

import { existsSync, readFileSync } from "node:fs";
import path from "node:path";

export interface Edit {
  /** The name for `--mutant`, in kebab-case. */
  readonly name: string;
  /** The path from the repository's root. */
  readonly file: string;
  /** This text must occur exactly once in the file. Otherwise the edit is stale. */
  readonly find: string;
  readonly replace: string;
  /** Only a violation of this property counts as finding the bug, which shows that it can fail. */
  readonly property?: string;
}

export interface Mutant extends Edit {
  /** What the bug does, in one sentence. */
  readonly breaks: string;
  /** Where the bug was seen: a public report or a paper. */
  readonly source?: string;
  /** The page offers it. A plan with only partitions and crashes must find it. */
  readonly isOnPage?: boolean;
  /** A plan file, a fuzzer such as `fuzz-links`, a scene such as `mirror-trim-race`, or a run such as `library-raft`, that kills it. It is tried under several seeds. */
  readonly scenario?: string | undefined;
  /** A row of the table that the bug needs. Seeds that draw it are tried before the others. */
  readonly row?: string;
  /** The seed to try first. `npm run mutants -- --record` updates it. */
  readonly knownSeed?: number;
  /** The same for `--guarantees`, which uses the default profile. */
  readonly knownDefaultSeed?: number;
}

/** The folder above this one that contains the sources. Throws in an installed package. */
export function repositoryRoot(): string {
  for (let folder = import.meta.dirname; ; folder = path.dirname(folder)) {
    if (existsSync(path.join(folder, "tsconfig.base.json"))) return folder;
    if (folder === path.dirname(folder)) {
      throw new Error("mutants are edits of the sources: they need a clone of the repository");
    }
  }
}

export function isStale({ file, find }: Edit): boolean {
  const source = path.join(repositoryRoot(), file);
  return !existsSync(source) || readFileSync(source, "utf8").split(find).length !== 2;
}

/** The edited text of the file. */
export function mutate({ find, replace }: Edit, source: string): string {
  // A function, because "$" has a meaning in replacement strings.
  return source.replace(find, () => replace);
}
