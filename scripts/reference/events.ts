// Finds the names of log events in the source, so that the reference can list exactly those.

import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";

/** Functions that log an event, beside those that are called with a level. */
const LOGS = /^(notice|audit|tell|report|warn|log|stopWith|logger\.(debug|info|warn|error))$/;
/** Levels, and how the file of known members failed. */
const OTHER_WORDS = new Set(["debug", "info", "warn", "error", "fatal", "unreadable", "unwritten"]);

/** What stands between the parenthesis that ends at `from` and its partner, without inner ones. */
function argumentsAt(text: string, from: number): string {
  let depth = 1;
  let own = "";
  for (let at = from; at < text.length && depth > 0; at++) {
    const letter = text.charAt(at);
    if ("([{".includes(letter)) depth++;
    else if (")]}".includes(letter)) depth--;
    else if (depth === 1) own += letter;
  }
  return own;
}

function eventsIn(file: string): string[] {
  const text = readFileSync(file, "utf8").replace(/^\s*(\/\/|\*|\/\*).*$/gm, "");
  const called = [...text.matchAll(/\b((?:logger\.)?\w+)\(/g)].flatMap((call) => {
    const [all, name = ""] = call;
    const given = argumentsAt(text, call.index + all.length).split(",");
    const texts = given.map((each) => each.trim()).filter((each) => /^"[^"]+"$/.test(each));
    const isLog = LOGS.test(name) || /^"(debug|info|warn|error)"$/.test(texts[0] ?? "");
    const events = texts.map((each) => each.slice(1, -1));
    // Gossip also reports changes of members by this name.
    if (name === "report") return events.filter((each) => each.startsWith("gossip-"));
    // The second text of a stop is its reason.
    if (name === "stopWith") return events.slice(0, 1);
    return isLog ? events : [];
  });
  // A notice that is built as an object, or a row of the node's watches.
  const objects = text.matchAll(/\bwhat: ("[^"]+"|`[^`]+`),\s+(?:facts\b|level: "\w+",\s+find:)/g);
  const made = [...objects].map(([, name = ""]) => name.slice(1, -1));
  return [...called, ...made].filter((name) => !OTHER_WORDS.has(name));
}

/** Names that are made of parts. */
const MADE: Readonly<Record<string, readonly string[]>> = {
  // biome-ignore-start lint/suspicious/noTemplateCurlyInString: as they stand in the source
  "certificate-${state}": ["certificate-expires-soon", "certificate-expired"],
  "${what}-reloaded": ["server-certificates", "peer-certificates", "access-rules", "users"].map(
    (what) => `${what}-reloaded`,
  ),
  "${what}-not-reloaded": ["server-certificates", "peer-certificates", "access-rules", "users"].map(
    (what) => `${what}-not-reloaded`,
  ),
  // biome-ignore-end lint/suspicious/noTemplateCurlyInString: as they stand in the source
};

export function loggedEvents(): ReadonlySet<string> {
  const files = readdirSync("src", { recursive: true, encoding: "utf8" });
  // Commands and the mirror print messages, not events.
  const sources = files.filter((file) => file.endsWith(".ts") && !/^(cli|mirror)[\\/]/.test(file));
  const names = sources.flatMap((file) => eventsIn(path.join("src", file)));
  return new Set(names.flatMap((name) => MADE[name] ?? [name]));
}
