// Keeps a note in the data directory of the values that apply to the cluster and to its declared topics.
// `cairn agent --check` reads no log, and compares a configuration with this note instead.

import { readFileSync } from "node:fs";
import path from "node:path";
import { replaceFiles } from "../adapters/disk/durable-files.ts";
import { isEmptyDirectory } from "../backup/offline/new-directory.ts";
import { isCount } from "../core/base/ids.ts";
import { deletedBy, isClusterSetting } from "../core/entries/cluster-settings.ts";
import {
  type ConfiguredValues,
  describeValue,
  explainIgnored,
  judgeChange,
  listConfiguredValues,
} from "../core/node/settings/configured-values.ts";
import type { AgentConfig } from "./config/config.ts";

const NOTE_FILE = ".settings.json";

interface Note {
  /** What the agent was started with. */
  readonly configured: ConfiguredValues;
  readonly applied: ConfiguredValues;
}

export class AppliedValues {
  readonly #config: AgentConfig;
  /** The text of the last write that has not failed. */
  #text: string | null = null;
  #writing: Promise<void> = Promise.resolve();

  constructor(config: AgentConfig) {
    this.#config = config;
  }

  /** Writes the note if it has changed. It never rejects: a full disk only leaves the note outdated. */
  update(applied: ConfiguredValues): Promise<void> {
    const note: Note = { configured: listValues(this.#config), applied };
    const content = `${JSON.stringify(note)}\n`;
    if (content === this.#text) return this.#writing;
    this.#text = content;
    const file = path.join(this.#config.dataDir, NOTE_FILE);
    this.#writing = this.#writing
      .then(() => replaceFiles({ file, content, mode: 0o640 }))
      .catch(() => {
        this.#text = null;
      });
    return this.#writing;
  }
}

/** Says of each value in the configuration that a start would not apply, or by which it would delete. */
export function* compareWithNote(config: AgentConfig): Generator<string> {
  // The note may have outlived its log.
  const note = isEmptyDirectory(config.dataDir) ? null : readNote(config.dataDir);
  if (note === null) return;
  const values = listValues(config);
  for (const [key, value] of Object.entries(values)) {
    const applied = note.applied[key];
    if (applied === undefined) {
      const deleted = isClusterSetting(key) ? deletedBy(key, value) : null;
      if (deleted !== null)
        yield `setting-pending: ${describeValue(key, value)} is the cluster's first value: once all voters have it, it deletes ${deleted}`;
    } else if (applied !== value) {
      const isUnchanged = note.configured[key] === value;
      if (isUnchanged || judgeChange(key, applied, value) === "deletes-more")
        yield `setting-ignored: ${explainIgnored(key, applied, value)}`;
    }
  }
  for (const key of Object.keys(note.configured)) {
    const applied = note.applied[key];
    if (key in values || applied === undefined) continue;
    const command = isClusterSetting(key) ? "cairn settings set" : "cairn topics configure";
    yield `setting-ignored: ${describeValue(key, applied)} is no longer in the configuration, but applies until \`${command}\` changes it`;
  }
}

/** `kafka-start` applies every change of the cluster's settings, so only its topics can differ. */
function listValues({
  firstSettings = {},
  followsSettings,
  topics,
}: AgentConfig): ConfiguredValues {
  return listConfiguredValues({
    firstSettings: followsSettings ? {} : firstSettings,
    declaredTopics: topics ?? [],
  });
}

/** Null if there is no valid note, as in a new directory or in one of an earlier release. */
function readNote(dataDir: string): Note | null {
  try {
    const note = JSON.parse(readFileSync(path.join(dataDir, NOTE_FILE), "utf8")) as Note;
    const values = [note.configured, note.applied].flatMap(Object.values);
    return values.every(isCount) ? note : null;
  } catch {
    return null;
  }
}
