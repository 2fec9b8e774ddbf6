// Decides which of the source's settings a topic at the target gets. A mistake at the source must not
// empty both copies, so the target deletes only what its own settings and the source's both delete.

import type { TopicSettings } from "../core/entries/topics.ts";

type Settings = Partial<TopicSettings>;

const compacts = ({ cleanup }: Settings): boolean => cleanup?.includes("compact") === true;
const expires = ({ cleanup }: Settings): boolean => cleanup !== "compact";

/** Returns the settings to use in place of the source's, where those would make the target delete sooner. */
export function chooseSaferSettings(target: Settings, source: Settings): Settings {
  const safer: { -readonly [Name in keyof Settings]: Settings[Name] } = {};
  const bothCompact = compacts(target) && compacts(source);
  const bothExpire = expires(target) && expires(source);
  if (bothCompact) {
    safer.cleanup = bothExpire ? "compact,delete" : "compact";
    for (const name of ["compactAfterMs", "tombstoneMs"] as const)
      safer[name] = Math.max(target[name] ?? 0, source[name] ?? 0);
  } else safer.cleanup = "delete";
  if (expires(safer))
    for (const name of ["retentionMs", "retentionBytes"] as const) {
      const [own, given] = [target[name], source[name]];
      safer[name] = bothExpire && own && given ? Math.max(own, given) : null;
    }
  const differs = ([name, value]: [string, unknown]): boolean =>
    value !== (source[name as keyof Settings] ?? null);
  return Object.fromEntries(Object.entries(safer).filter(differs)) as Settings;
}
