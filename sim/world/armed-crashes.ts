// Crashes that wait for an operation on a disk, to strike just before or after it takes effect.

import type { DiskOperation } from "../../src/core/base/disk.ts";
import type { PlannedEffect } from "../plan/plan.ts";
import { isOnFiles } from "./disk-errors.ts";
import type { CrashKind } from "./disk-view.ts";
import type { SimServer } from "./server.ts";

export interface ArmedCrash {
  readonly place: number;
  readonly how: CrashKind;
  readonly downMs: number;
  readonly effect: PlannedEffect;
}

export class ArmedCrashes {
  #armed: (ArmedCrash & { left: number })[] = [];

  arm(crash: ArmedCrash): void {
    this.#armed.push({ ...crash, left: crash.effect.nth });
  }

  disarm(): void {
    this.#armed = [];
  }

  /** The crash that waited for this operation of a program that is up; null if there is none. */
  due(server: SimServer, operation: DiskOperation, edge: "before" | "after"): ArmedCrash | null {
    if (this.#armed.length === 0 || !server.isUp) return null;
    const struck = this.#armed.find((armed) => {
      const { of } = armed.effect;
      const isAwaited = of === "any" ? isChange(operation) : of === operation.kind;
      if (armed.place !== server.place || armed.effect.edge !== edge || !isAwaited) return false;
      return isOnFiles(operation, armed.effect.files) && --armed.left === 0;
    });
    if (struck === undefined) return null;
    this.#armed.splice(this.#armed.indexOf(struck), 1);
    return struck;
  }
}

/** An effect of kind "any" is an operation that changes the disk. */
function isChange(operation: DiskOperation): boolean {
  switch (operation.kind) {
    case "create":
    case "write-at":
    case "sync":
    case "sync-dir":
    case "rename":
    case "unlink":
      return true;
    default:
      return false;
  }
}
