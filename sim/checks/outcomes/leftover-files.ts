// Checks that a node removes the files that it does not need: those that a crash left unfinished,
// caches of stores that are gone, and snapshots that it will not install. Such files waste space,
// and make a later operation with the same name fail.

import type { DiskOperation, DiskResult } from "../../../src/base/disk.ts";
import {
  baseOfIndex,
  baseOfSeal,
  baseOfTopics,
  indexOfIncoming,
  storeFile,
  TEMPORARY_SUFFIX,
} from "../../../src/log/file-names.ts";
import type { Computer, Observer, Stage } from "../../observe/observer.ts";

export class LeftoverFiles implements Observer {
  #stage: Stage | null = null;
  /** For each node that is opening its log: leftovers that it has found and not removed. */
  readonly #found = new Map<Computer, Set<string> | null>();
  /** Leftovers when the cluster had recovered, on which no operation has been since. */
  readonly #untouched = new Map<Computer, Set<string>>();
  /** Nodes whose disks have refused to remove a file, or had no room. */
  readonly #hindered = new Set<Computer>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted(node: Computer): void {
    this.#found.set(node, null);
    this.#untouched.delete(node);
    this.#hindered.delete(node);
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (result.kind === "listed" && this.#found.get(node) === null)
      this.#found.set(node, new Set(leftoversOf(result.files)));
    if (result.kind === "failed" && result.code !== "ENOENT") this.#hindered.add(node);
    const file =
      operation.kind === "rename" ? operation.from : "file" in operation ? operation.file : "";
    this.#untouched.get(node)?.delete(file);
    if (operation.kind === "rename" || operation.kind === "unlink")
      this.#found.get(node)?.delete(file);
  }

  raftChanged(node: Computer): void {
    const found = this.#found.get(node);
    if (found === undefined) return;
    this.#found.delete(node);
    // Opening may have created the store of a cache.
    const file = [...(found ?? [])].find((name) => !hasStore(name, node.disk));
    if (file !== undefined) this.#report(node, file, "it has opened its log");
  }

  recovered(): void {
    for (const node of this.#stage?.nodes ?? []) {
      if (!isResting(node) || this.#hindered.has(node)) continue;
      const { files } = node.disk;
      const commitIndex = node.raft?.commitIndex ?? 0;
      const overtaken = files.filter((file) => (indexOfIncoming(file) ?? Infinity) < commitIndex);
      this.#untouched.set(node, new Set([...leftoversOf(files), ...overtaken]));
    }
  }

  atEnd(): void {
    for (const [node, files] of this.#untouched) {
      // A refill keeps its unfinished store while it waits for peers.
      if (!isResting(node) || node.raft?.isHoled === true) continue;
      const file = [...files].find((name) => !hasStore(name, node.disk));
      if (file !== undefined) this.#report(node, file, "it has been idle since it recovered");
    }
  }

  #report({ name }: Computer, file: string, when: string): void {
    const facts = [`${name} does not need ${file}`, `${when}, and the file is still there`];
    this.#stage?.report({ property: "no-leftovers", facts, node: name, at: this.#stage.now });
  }
}

function isResting({ host, disk, isOutside }: Computer): boolean {
  return host?.status().state === "serving" && !isOutside && !disk.isBusy;
}

function leftoversOf(files: readonly string[]): string[] {
  const names = new Set(files);
  return files.filter((file) => {
    return file.endsWith(TEMPORARY_SUFFIX) || (storeOf(file) !== null && !hasStore(file, names));
  });
}

/** The store that an index, a seal or a topic file describes; null for other files. */
function storeOf(file: string): string | null {
  const base = baseOfIndex(file) ?? baseOfSeal(file) ?? baseOfTopics(file);
  return base === null ? null : storeFile(base);
}

function hasStore(file: string, directory: { has(file: string): boolean }): boolean {
  const store = storeOf(file);
  return store !== null && directory.has(store);
}
