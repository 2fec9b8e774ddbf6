// Names the lines of the user's program that set a timer, so that a sweep can tell timers apart.
// The name is never part of a plan, so a replay depends only on whether a timer has one.

import { fileURLToPath } from "node:url";
import { projectFile } from "../../../../src/adapters/project-files.ts";

const FRAMES_MAX = 30;
/** A helper such as `query` is one line, so its callers belong to the name. */
const USER_FRAMES = 3;
const OWN_FOLDERS = ["dist/bundle/", "dist/sim/", "dist/src/", "sim/", "src/"].map((folder) =>
  convert(projectFile(folder).href),
);

/** Names by position in the compiled code. Cached, because source maps are slow. */
const names = new Map<string, string>();
/** By the file's URL. Cached, because every timeout of a client is looked up. */
const paths = new Map<string, string>();

export type Callee = (...args: never[]) => unknown;

/** Such as "db.ts:4:9 < shop.ts:31:7". Undefined if Cairn's client or kafkajs has called `callee`. */
export function callSiteOf(callee: Callee): string | undefined {
  const frames = stackOf(callee, (_, all) => all) as NodeJS.CallSite[];
  const files = frames.map((frame) => pathOf(frame.getFileName() ?? "node:"));
  // The simulator itself sets the twin of a timer from node:timers/promises.
  const callers = files.slice(files.indexOf("node:timers/promises") + 1);
  const caller = callers.find((file) => !/^node:|\/fake-timers\//.test(file));
  if (caller === undefined || isOfClient(caller)) return undefined;
  const depths = files
    .flatMap((file, depth) => (isOfUser(file) ? [depth] : []))
    .slice(0, USER_FRAMES);
  if (depths.length === 0) depths.push(files.indexOf(caller));
  const key = depths.map((depth) => `${files[depth]}:${frames[depth]?.getPosition()}`).join();
  if (!names.has(key)) {
    const lines = `${stackOf(callee, Error.prepareStackTrace)}`.split("\n").slice(1);
    const places = depths.map((depth) => /[^/\\( ]+:\d+:\d+/.exec(lines[depth] ?? "")?.[0] ?? key);
    names.set(key, places.join(" < "));
  }
  return names.get(key);
}

/** False if Node.js, Cairn's client or kafkajs has called `callee`. */
export function isCalledByProgram(callee: Callee): boolean {
  const [frame] = stackOf(callee, (_, all) => all, 1) as NodeJS.CallSite[];
  const file = pathOf(frame?.getFileName() ?? "node:");
  return !file.startsWith("node:") && !isOfClient(file);
}

/** The lines of the current stack that belong to the program. */
export function userFrames(): string[] {
  const frames = stackOf(userFrames, (_, all) => all) as NodeJS.CallSite[];
  const lines = `${stackOf(userFrames, Error.prepareStackTrace)}`.split("\n").slice(1);
  return lines.filter((_, depth) => isOfUser(pathOf(frames[depth]?.getFileName() ?? "node:")));
}

function stackOf(
  callee: Callee,
  prepare: typeof Error.prepareStackTrace,
  frames = FRAMES_MAX,
): unknown {
  const { prepareStackTrace, stackTraceLimit } = Error;
  Object.assign(Error, { prepareStackTrace: prepare, stackTraceLimit: frames });
  const holder: { stack?: unknown } = {};
  Error.captureStackTrace(holder, callee);
  const { stack } = holder;
  Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  return stack;
}

function pathOf(file: string): string {
  if (!paths.has(file)) paths.set(file, convert(file));
  return paths.get(file) as string;
}

function convert(file: string): string {
  return (file.startsWith("file:") ? fileURLToPath(file) : file).replaceAll("\\", "/");
}

function isOwn(file: string): boolean {
  return OWN_FOLDERS.some((folder) => file.startsWith(folder));
}

function isOfClient(file: string): boolean {
  return isOwn(file) || file.includes("/kafkajs/");
}

function isOfUser(file: string): boolean {
  return !file.startsWith("node:") && !file.includes("/node_modules/") && !isOwn(file);
}
