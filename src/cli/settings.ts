// `cairn settings`: lists and changes the settings of the cluster.

import type { SettingDescription } from "../api/proto/generated/messages.ts";
import {
  CLUSTER_SETTINGS,
  formatSetting,
  isClusterSetting,
  parseSettings,
  type SettingChanges,
} from "../core/entries/cluster-settings.ts";
import { type ConfirmFlags, warnAndAsk } from "../terminal/confirm.ts";
import { predictSettings } from "../terminal/effects/deletions.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { drawTable } from "../terminal/table.ts";
import { printResult } from "../terminal/terminal.ts";
import { withLeader } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";

/** Reads arguments of the form NAME=VALUE. The value `default` undoes a setting. */
export function changesOf(pairs: readonly string[]): SettingChanges {
  const given = new Map<string, string | null>();
  for (const pair of new Set(pairs)) {
    const [, name, value = ""] = /^([^=]+)=(.*)$/.exec(pair) ?? [];
    if (name === undefined) throw new CommandError(`expected NAME=VALUE, got ${pair}`, EXIT.usage);
    if (given.has(name)) throw new CommandError(`${name} can be given only once`, EXIT.usage);
    given.set(name, value === "default" ? null : value);
  }
  const changes = parseSettings(Object.fromEntries(given));
  if (typeof changes === "string") throw new CommandError(changes, EXIT.usage);
  return changes;
}

/** Makes the changes, if there are any, and prints all settings. */
export async function runSettings(
  pairs: readonly string[],
  flags: OutputFlags & ConfirmFlags,
): Promise<void> {
  const changes = changesOf(pairs);
  const settings = await withLeader(flags, async (client) => {
    if (pairs.length > 0) {
      await warnAndAsk(await predictSettings(client, changes), flags);
      await client.changeSettings(changes);
    }
    return client.listSettings();
  });
  await printResult(flags, settings, drawSettings(settings));
}

function drawSettings(settings: readonly SettingDescription[]): string[] {
  const rows = settings.map(({ name, value, isSet }) => {
    // A newer server has settings that this release does not know.
    const isKnown = isClusterSetting(name);
    const text = isKnown ? formatSetting(name, value) : `${value}`;
    const help = isKnown ? CLUSTER_SETTINGS[name].help : "";
    return [name, isSet ? text : `${text} (default)`, help];
  });
  return drawTable(["setting", "value", "meaning"], rows);
}
