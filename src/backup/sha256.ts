// The hash of backup files. The code that also runs in the simulator gets it as a parameter.

import { createHash } from "node:crypto";

export const sha256Of = (bytes: Uint8Array): string =>
  createHash("sha256").update(bytes).digest("hex");
