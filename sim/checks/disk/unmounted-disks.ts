// Checks that a node does not use the empty mount point of its disk. What it wrote or promised there
// would be gone when the disk is back.

import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

export class UnmountedDisks extends Checker {
  /** The empty mount point takes the place of the disk only if the node accepts it. */
  diskReplaced(node: Computer): void {
    if (node.isUnmounted !== true) return;
    const first = `the disk of ${node.name} is not mounted`;
    this.fail("unmounted-refused", node, first, "it starts on the empty mount point");
  }
}
