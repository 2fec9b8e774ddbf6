// A restored or copied cluster borrows the objects of another writer, which may delete them. Once an
// operator has asked for it, the leader copies them, one in each round.

import { type Instant, NEVER } from "../../base/ids.ts";
import { type StoredObject, writerOf } from "../../entries/offload.ts";
import { LATEST } from "../../state/history.ts";
import type { ObjectRow } from "../../state/offload-checkpoint.ts";
import type { Task } from "../task.ts";
import type { Problem } from "./problem.ts";
import { attempt, type OffloadSteps } from "./steps.ts";
import type { StoreCheck } from "./store-check.ts";

export function isAdopting({ context }: OffloadSteps): boolean {
  const { founding, state } = context.replica;
  return founding !== null && state.topics.offload.use.adoption?.founding === founding.id;
}

export class ObjectAdoption {
  readonly #steps: OffloadSteps;
  readonly #storeCheck: StoreCheck;
  /** The objects that could not be copied in this pass. They do not hold up the others. */
  readonly #failed = new Map<string, Problem>();

  constructor(steps: OffloadSteps, check: StoreCheck) {
    this.#steps = steps;
    this.#storeCheck = check;
  }

  *round(): Task<Instant> {
    if (!isAdopting(this.#steps)) return NEVER;
    const { writer, context } = this.#steps;
    const isLeft = ({ name }: ObjectRow) => writerOf(name) !== writer && !this.#failed.has(name);
    for (const { id, objects } of context.replica.state.topics.offload.topics) {
      const object = objects.find(isLeft);
      if (object === undefined) continue;
      // Reading the object proves the store.
      yield* this.#storeCheck.proveKeys();
      const problem = yield* attempt(this.#copy(id, object));
      if (problem === null) return context.now();
      this.#failed.set(object.name, problem);
      throw problem;
    }
    const [problem] = this.#failed.values();
    this.#failed.clear();
    if (problem !== undefined) throw problem;
    return NEVER;
  }

  *#copy(topicId: number, object: ObjectRow): Task<void> {
    const steps = this.#steps;
    const { directory, bytes } = yield* steps.readDirectory(object);
    const parts: Uint8Array[] = [bytes];
    yield* steps.readBlocks(object, directory, (_block, _records, block) => void parts.push(block));
    const prefix = steps.prefixFor(topicId);
    const { name, keyId } = yield* steps.perform({ kind: "put", prefix, parts });
    const problem = yield* attempt(this.#check({ ...object, name, keyId }));
    const { index } = object;
    const listed = steps.context.replica.state.topics.offload.topic(topicId, LATEST)?.objects;
    const isWanted = problem === null && listed?.some((row) => row.index === index) === true;
    if (isWanted && (yield* steps.maybeCommit({ kind: "copied", topicId, index, name, keyId })))
      return;
    steps.abandon(name);
    if (problem !== null) throw problem;
  }

  *#check(copy: StoredObject): Task<void> {
    const { directory } = yield* this.#steps.readDirectory(copy);
    yield* this.#steps.readBlocks(copy, directory);
  }
}
