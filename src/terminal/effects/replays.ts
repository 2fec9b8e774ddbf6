// Names the groups that read replayed dead letters although they did not fail at them.

import { type CairnClient, CairnError } from "../../client/client.ts";

/** One sentence for each topic that several groups read. `targets` is called only if there is such a topic. */
export async function predictReplay(
  client: CairnClient,
  targets: () => Promise<readonly string[]>,
): Promise<string[]> {
  const groups = await client.listGroups().catch((error: unknown) => {
    if (error instanceof CairnError && error.code === "permission-denied") return [];
    throw error;
  });
  const readers = new Map<string, Set<string>>();
  for (const { name, positions } of groups)
    for (const { topic } of positions)
      readers.set(topic, (readers.get(topic) ?? new Set()).add(name));
  if ([...readers.values()].every(({ size }) => size < 2)) return [];
  return (await targets()).flatMap((topic) => {
    const names = [...(readers.get(topic) ?? [])].sort();
    return names.length < 2
      ? []
      : `every group of ${topic} reads these records again: ${names.join(", ")}`;
  });
}
