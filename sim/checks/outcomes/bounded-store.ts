// Bounded store: the local copies of listed objects are trimmed, objects that no reader needs are
// dropped, and dead ones are deleted after their grace. bounded-disk.ts checks that due records are
// uploaded.

import type { PartitionId } from "../../../src/core/base/ids.ts";
import { isMarkedAsCopy } from "../../../src/core/node/settings/copy-mark.ts";
import type { StoreOperation } from "../../../src/core/ports/object-store.ts";
import type { Computer } from "../../observe/observer.ts";
import { mayFoundAgain } from "../../plan/plan.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { clockErrorMs } from "../retention/retention.ts";
import type { ModelObject } from "../state/offload-model.ts";
import { type CheckFinding, firstOf, violated } from "../violation.ts";
import { knowsAges } from "./bounded-disk.ts";
import { OutcomeChecker } from "./outcome.ts";

/** A run does not wait for a longer grace. */
const KEEP_MS_MAX = 5000;

export class BoundedStore extends OutcomeChecker {
  readonly #deleted = new Set<string>();
  /** Objects have to go if they were expired or dead at the first look. */
  #first: { readonly wallMs: number; readonly index: number } | null = null;

  #hasOlderDisk = false;

  diskReplaced(): void {
    this.#hasOlderDisk = true;
  }

  storeApplied(_node: Computer, operation: StoreOperation): void {
    if (operation.kind === "delete") this.#deleted.add(operation.name);
  }

  outstanding(): CheckFinding | null {
    const { plan, now } = this.stage;
    const { topics, committed } = this.truth;
    const wallMs = WALL_AT_START_MS + now / 1000 - clockErrorMs(plan);
    this.#first ??= { wallMs, index: committed.lastIndex };
    const first = this.#first;
    return firstOf(topics.offload.objects, (object) => {
      if (object.diedIndex === Infinity) return this.#findNeedless(object, first.wallMs);
      return object.diedIndex <= first.index ? this.#findUndeleted(object) : null;
    });
  }

  #findNeedless(object: ModelObject, wallMs: number): CheckFinding | null {
    const { topics } = this.truth;
    const { name, spans, topicId, newestAt } = object;
    if (spans.some(({ id, end }) => topics.localStartOf(id as PartitionId) < end))
      return violated("offload-done", `${name} is listed`, "its records are still local");
    const { adopter } = topics.offload;
    if (adopter !== null && !name.startsWith(`${adopter}/`))
      return violated("offload-done", `${adopter} adopts the objects`, `${name} is still borrowed`);
    // Objects go oldest first.
    if (topics.offload.liveOf(topicId)[0] !== object) return null;
    if (spans.every(({ id, end }) => topics.startOf(id as PartitionId) >= end))
      return violated("offload-done", `all records of ${name} are trimmed`, "it is still listed");
    const topic = topics.topicsAt(Infinity).find(({ id }) => id === topicId);
    const retentionMs = topic?.settings.retentionMs ?? Infinity;
    if (!knowsAges(this.stage.plan) || wallMs - newestAt <= retentionMs) return null;
    const first = `${topic?.name} may keep records for ${retentionMs} ms`;
    return violated("topic-retention-applied", first, `${name} is older, and still listed`);
  }

  #findUndeleted({ name, diedIndex, isSwept }: ModelObject): CheckFinding | null {
    const { topics } = this.truth;
    // Claims begin with the first object. A grace that is lowered later may take two hours to apply.
    const keepMs = Math.max(
      topics.settingAt("offload-keep-ms", topics.offload.objects[0]?.index ?? Infinity),
      topics.settingAt("offload-keep-ms", Infinity),
    );
    if (keepMs > KEEP_MS_MAX || !knowsAges(this.stage.plan)) return null;
    if (this.#hasOlderDisk && isMarkedAsCopy(topics.settingChanges)) return null;
    // A restored cluster forgets the objects of the former one, but does not delete them.
    if (isSwept && (this.#deleted.has(name) || mayFoundAgain(this.stage.plan))) return null;
    const second = isSwept ? "the log has forgotten it, and the store has it" : "it is not swept";
    return violated("offload-done", `${name} is dead since entry ${diedIndex}`, second);
  }
}
