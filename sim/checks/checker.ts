// The base of all checkers: an observer that keeps its stage and reports violations to it.

import { assert } from "../../src/core/base/assert.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import { type CheckFinding, type Property, violated } from "./violation.ts";

export abstract class Checker implements Observer {
  #stage: Stage | null = null;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  protected get stage(): Stage {
    assert(this.#stage !== null, "a checker is attached before its first event");
    return this.#stage;
  }

  protected readonly report = (found: CheckFinding | null): void => {
    if (found !== null) this.stage.report({ ...found, at: this.stage.now });
  };

  protected fail(property: Property, node: Computer | null, first: string, second: string): void {
    this.report(violated(property, first, second, node?.name));
  }
}
