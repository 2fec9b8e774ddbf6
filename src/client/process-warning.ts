// The client's warnings, which Node.js prints on standard error unless the program listens for them.

import { visible } from "../core/base/encoding/visible-text.ts";

/** Emits a warning of one line. `what` may contain names and errors that others have chosen. */
export function emitProcessWarning(code: string, what: string): void {
  process.emitWarning(`cairnlog: ${visible(what)}`, { code });
}

const WARNING_PAUSE_MS = 60_000;

/** Emits each kind of warning at most once a minute. */
export class SparseWarnings {
  /** By the warning's code. */
  readonly #quietUntil = new Map<string, number>();

  emit(code: string, what: string): void {
    const now = performance.now();
    if (now < (this.#quietUntil.get(code) ?? 0)) return;
    this.#quietUntil.set(code, now + WARNING_PAUSE_MS);
    emitProcessWarning(code, what);
  }
}
