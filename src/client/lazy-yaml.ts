// Loads the YAML parser when it is first used. It has seventy modules, and most programs read no profile.
// Bundlers cannot follow this call, so scripts/bundle.mjs replaces the file with one that they can.

import { createRequire } from "node:module";

export function yaml(): typeof import("yaml") {
  return createRequire(import.meta.url)("yaml");
}
