// The client's warnings, which Node.js prints on standard error unless the program listens for them.

import { visible } from "../core/base/encoding/visible-text.ts";

/** Emits a warning of one line. `what` may contain names and errors that others have chosen. */
export function emitProcessWarning(code: string, what: string): void {
  process.emitWarning(`cairnlog: ${visible(what)}`, { code });
}
