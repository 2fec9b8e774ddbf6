// Finds the plans in a folder of scenarios, which has a subfolder for each subject.

import { existsSync, readdirSync } from "node:fs";
import path from "node:path";

/** Returns the file of each scenario by its name. Names are unique across subjects. */
export function scenariosIn(folder: string): Map<string, string> {
  const files = readdirSync(folder, { recursive: true, encoding: "utf8" }).sort();
  return new Map(
    files
      .filter((file) => file.endsWith(".json"))
      .map((file) => [path.basename(file, ".json"), path.join(folder, file)]),
  );
}

/** Lets scenarios/NAME.json stand for scenarios/SUBJECT/NAME.json. Returns any other path as it is. */
export function planFileOf(file: string): string {
  const folder = path.resolve(file, "..");
  if (existsSync(file) || path.basename(folder) !== "scenarios" || !existsSync(folder)) return file;
  return scenariosIn(folder).get(path.basename(file, ".json")) ?? file;
}
