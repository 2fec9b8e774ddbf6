// The records that a cluster offloaded after the state that is restored. The new cluster lacks
// them, but `cairn offload import` can fetch them from the store.

import { Failure } from "../core/base/failure.ts";
import type { State } from "../core/state/state.ts";
import type { ObjectCheck } from "./objects.ts";
import { listNewer, openObject } from "./offline/newer-objects.ts";
import type { Procedure } from "./offline/procedure.ts";
import { type ReadableStore, readEach } from "./offline/stored-objects.ts";
import type { LostOffsets } from "./rewind/losses.ts";

/** The newest directory has the ends of all partitions. So many are tried. */
const ATTEMPTS_MAX = 4;

export interface NewerRecords {
  readonly address: string;
  readonly writer: string;
  /** The last restored entry. */
  readonly after: number;
  readonly topics: readonly NewerTopic[];
  /** Why the store was not searched; null if it was. */
  readonly problem: string | null;
}

interface NewerTopic {
  /** Within the store. */
  readonly folder: string;
  /** Null if the backup lacks the topic and its objects cannot be read. */
  readonly topic: string | null;
  readonly objects: number;
  readonly offsets: readonly LostOffsets[];
  /** Why the offsets may be incomplete; null if they are not. */
  readonly problem: string | null;
}

/** Null if there are none. A store that fails does not fail the restore. */
export function* findNewer(
  state: State,
  after: number,
  { open, address: given }: ObjectCheck,
): Procedure<NewerRecords | null> {
  const { topics } = state;
  const writer = topics.offload.writerIn(state.committedMembership.founding?.id ?? "");
  const facts = { address: given ?? topics.offload.use.address, writer, after, topics: [] };
  // A backup without objects is restored without the store's endpoint and credentials.
  if (given === undefined && topics.offload.topics.length === 0) {
    const offloads =
      state.settings.committed["topic-offload"] === 1 ||
      topics.all.some((topic) => topics.localRetentionOf(topic) !== null);
    return offloads ? { ...facts, problem: "--offload-to is not given" } : null;
  }
  if (open === null) return { ...facts, problem: "--check-objects is none" };
  try {
    const store = yield* open(facts.address);
    const folders = [...(yield* listNewer(store, `${writer}/`, after))];
    const all = yield* readEach(folders, ([folder, names]) =>
      describe(store, state, folder, names),
    );
    const newer = all.filter(({ offsets, problem }) => offsets.length > 0 || problem !== null);
    return newer.length === 0 ? null : { ...facts, topics: newer, problem: null };
  } catch (error) {
    if (error instanceof Failure) return { ...facts, problem: error.message };
    throw error;
  }
}

function* describe(
  store: ReadableStore,
  { topics }: State,
  folder: string,
  names: readonly string[],
): Procedure<NewerTopic> {
  const known = topics.withId(Number(folder.split("/").at(-1)));
  const facts = { folder, topic: known?.name ?? null, objects: names.length };
  let problem: string | null = null;
  for (const name of names.slice(-ATTEMPTS_MAX).reverse()) {
    const found = yield* openObject(store, name);
    if (typeof found === "string") {
      problem ??= found;
      continue;
    }
    const { topic, partitions } = found.directory;
    const offsets = [...partitions.values()].flatMap(
      ({ id, ordinal: partition, after: { endOffset } }) => {
        const startOffset =
          known?.partitions[partition] === id ? topics.committedRecords(id).endOffset : 0;
        return startOffset < endOffset ? { topic, partition, startOffset, endOffset } : [];
      },
    );
    return { ...facts, topic, offsets: offsets.sort((a, b) => a.partition - b.partition), problem };
  }
  return { ...facts, offsets: [], problem };
}
