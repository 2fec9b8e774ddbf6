// The settings of the cluster, as the entries of the log have changed them.

import type { LogIndex } from "../base/ids.ts";
import {
  type ClusterSettings,
  type SettingChanges,
  withStandards,
} from "../entries/cluster-settings.ts";
import { type History, LATEST, Versioned } from "./history.ts";

export class SettingTable {
  readonly #settings: Versioned<{ changes: SettingChanges; values: ClusterSettings }>;

  constructor(history: History, changes: SettingChanges) {
    this.#settings = new Versioned(history, { changes, values: withStandards(changes) });
  }

  get committed(): ClusterSettings {
    return this.#settings.committed.values;
  }

  /** The leader checks appends against these. */
  get latest(): ClusterSettings {
    return this.#settings.latest.values;
  }

  /** The settings that any entry up to `index` has named. */
  changesAt(index: LogIndex = LATEST): SettingChanges {
    return this.#settings.at(index).changes;
  }

  accept(change: SettingChanges): void {
    const changes = { ...this.changesAt(), ...change };
    this.#settings.set({ changes, values: withStandards(changes) });
  }
}
