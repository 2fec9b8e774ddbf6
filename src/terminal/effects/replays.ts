// Names the groups that read replayed dead letters although they did not fail at them.

import { type CairnClient, CairnError } from "../../client/client.ts";

/** One sentence for each topic that several groups read. `targets` is called only if there is such a topic. */
export async function predictReplay(
  client: CairnClient,
  targets: () => Promise<readonly string[]>,
): Promise<string[]> {
  const readers = new Map<string, Set<string>>();
  try {
    for await (const { name, positions } of client.iterateGroups())
      for (const { topic } of positions)
        readers.getOrInsertComputed(topic, () => new Set()).add(name);
  } catch (error) {
    if (!(error instanceof CairnError && error.code === "permission-denied")) throw error;
  }
  if ([...readers.values()].every(({ size }) => size < 2)) return [];
  return (await targets()).flatMap((topic) => {
    const names = [...(readers.get(topic) ?? [])].sort();
    return names.length < 2
      ? []
      : `every group of ${topic} reads these records again: ${names.join(", ")}`;
  });
}
