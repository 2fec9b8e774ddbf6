// Finds the project's own files: the manual, the addon, threads and other programs. The code runs
// from the sources, from the compiled modules in dist/, or from a bundle in dist/bundle. The
// simulator's page includes this module, so it imports nothing from Node.js.

/** The modules that run as threads or processes. The build makes a bundle of each. */
export const PROGRAMS = {
  "check-thread": "src/adapters/kafka/check-thread.ts",
  "watchdog-thread": "src/agent/watchdog/watchdog-thread.ts",
  "hang-thread": "sim/explain/hang-thread.ts",
  "seed-worker": "sim/commands/seed-worker.ts",
  "determinism-main": "sim/commands/determinism-main.ts",
} as const;

/** A CommonJS bundle of a user's program has no URL. */
const OWN_URL: string = import.meta.url ?? "";
const OWN_PLACE =
  /(?:(?<source>src\/adapters\/project-files\.ts)|dist\/src\/adapters\/project-files\.js|(?<bundle>dist\/bundle\/[\w-]+\/[^/]+))$/.exec(
    OWN_URL,
  );

/** True if a user's bundler has copied this code out of the package, and left its files behind. */
export const IS_IN_USER_BUNDLE: boolean = OWN_PLACE === null;

/** The URL of a file or folder, by its path from the folder that has package.json. */
export function projectFile(path: string): URL {
  const root =
    OWN_PLACE === null ? "file:///no-cairnlog-package/" : OWN_URL.slice(0, OWN_PLACE.index);
  return new URL(path, root);
}

/** The URL of a separate module: its source while the sources run, and else what the build made of it. */
export function moduleFile(source: string): URL {
  const isSource = OWN_PLACE?.groups?.["source"] !== undefined;
  return projectFile(isSource ? source : `dist/${source.replace(/\.ts$/, ".js")}`);
}

/** The URL of a thread or process. The package has only the bundled form. */
export function programFile(name: keyof typeof PROGRAMS): URL {
  const isBundle = OWN_PLACE?.groups?.["bundle"] !== undefined;
  return isBundle ? projectFile(`dist/bundle/library/${name}.js`) : moduleFile(PROGRAMS[name]);
}
