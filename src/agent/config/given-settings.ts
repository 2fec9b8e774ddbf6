// Reads and checks the values of the settings. A flag takes precedence over the environment, that
// over the configuration file, and that over the default. Every problem is one line with the
// setting and where its value came from.

import { hostname } from "node:os";
import { editDistance } from "../../core/base/edit-distance.ts";
import { CommandError } from "../../terminal/exit.ts";
import { readText } from "../../terminal/text-file.ts";
import { settingMeantBy } from "../kafka-start/variables.ts";
import { parseConfigFile } from "./config-file.ts";
import { identityOfLog } from "./data-dir.ts";
import { isKubernetesVariable } from "./kubernetes-variables.ts";
import { DATA_DIR, ValueRefusal } from "./setting-values.ts";
import {
  environmentName,
  fieldName,
  SETTINGS,
  type SettingName,
  type SettingValues,
  type ValueOf,
} from "./settings.ts";
import { validateText } from "./typed-text.ts";

/** Variables that begin with CAIRN_ and are not settings of an agent. */
const OTHER_CAIRN_NAMES = new Set([
  "CAIRN_EFFORT",
  "CAIRN_PASSWORD",
  "CAIRN_PROFILE",
  "CAIRN_REQUIRE_ALL",
  "CAIRN_TESTS",
  "CAIRN_TOOLS",
]);

const NAMING_MEMBERS = ["peers", "start-join-addrs", "bootstrap-expect", "stateful-set"] as const;

interface Given {
  /** As typed. */
  readonly value: unknown;
  /** Another meaning, for a value that is not valid as typed. */
  readonly otherwise: unknown;
  /** Where the value was set: "--rpc-port", "CAIRN_RPC_PORT" or "node.yaml:3". */
  readonly origin: string;
}

export class GivenSettings {
  /** A value that is wrong is among the problems, and has its default here. */
  readonly values: SettingValues;
  readonly problems: string[] = [];
  readonly #given = new Map<SettingName, Given>();

  /** `flags` are by the names of the settings, and `originOf` says where each of them was set. */
  constructor(
    flags: Readonly<Record<string, unknown>>,
    environment: NodeJS.ProcessEnv,
    originOf: (name: string) => string,
  ) {
    for (const [name, value] of Object.entries(flags)) {
      if (isSetting(name)) this.#give(name, value, originOf(name));
    }
    this.#readEnvironment(environment);
    const configFile = this.#check("config-file");
    if (typeof configFile === "string") this.#readFile(configFile);
    if (!this.has("node-name")) this.#giveDefaultName();
    const values = [...SETTINGS].map(([name, { parse, standard }]) => {
      const value = name === "config-file" ? configFile : this.#check(name);
      return [fieldName(name), value ?? (standard === undefined ? null : parse(standard))];
    });
    this.values = Object.fromEntries(values);
  }

  /** The settings that were given, even if their values are wrong. */
  get names(): Iterable<SettingName> {
    return this.#given.keys();
  }

  has(name: SettingName): boolean {
    return this.#given.has(name);
  }

  /** Looks a computed name up in `values`. */
  valueOf<Name extends SettingName>(name: Name): ValueOf<Name> {
    return this.values[fieldName(name) as keyof SettingValues] as ValueOf<Name>;
  }

  /** What a value means if it is not taken as typed. Null if that makes no difference. */
  otherMeaningOf(name: SettingName): unknown {
    const { value, otherwise } = this.#given.get(name) ?? {};
    const meaning = value === otherwise ? null : SETTINGS.get(name)?.parse(otherwise);
    return meaning instanceof ValueRefusal ? null : (meaning ?? null);
  }

  originOf(name: SettingName): string {
    return this.#given.get(name)?.origin ?? "default";
  }

  refuse(name: SettingName, what: string): void {
    this.problems.push(
      this.has(name) ? `${name}: ${what} (${this.originOf(name)})` : `${name}: ${what}`,
    );
  }

  /**
   * Each new container has a new host name, so a single node keeps the name of its log. Among several
   * members, another host name may mean a cloned machine, which must not act as its original.
   */
  #giveDefaultName(): void {
    const isSingle = !NAMING_MEMBERS.some((name) => this.has(name));
    const dataDir = DATA_DIR.parse(this.#given.get("data-dir")?.value);
    const identity = isSingle && typeof dataDir === "string" ? identityOfLog(dataDir) : null;
    if (identity !== null) this.#give("node-name", identity.nodeName, "default: as in data-dir");
    else this.#give("node-name", hostname(), "default: this machine's host name");
  }

  /** Keeps the first value that is given for a setting. */
  #give(name: SettingName, value: unknown, origin: string, otherwise = value): void {
    if (!this.has(name)) this.#given.set(name, { value, otherwise, origin });
  }

  /** The checked value, or null if it was not given or is wrong. */
  #check(name: SettingName): unknown {
    const given = this.#given.get(name);
    const parse = SETTINGS.get(name)?.parse;
    if (given === undefined || parse === undefined) return null;
    const { origin, otherwise } = given;
    const value = typeof given.value === "string" ? given.value.trim() : given.value;
    const place = origin === environmentName(name) ? "environment" : "elsewhere";
    const fault = typeof value === "string" ? validateText(value, place) : null;
    const parsed = parse(value);
    const best = parsed instanceof ValueRefusal ? parse(otherwise) : parsed;
    if (fault === null && !(best instanceof ValueRefusal)) return best;
    const what = fault ?? (parsed as ValueRefusal).why;
    this.refuse(name, `${what}, got ${describeValue(otherwise)}`);
    return null;
  }

  #readEnvironment(environment: NodeJS.ProcessEnv): void {
    const keys = new Map([...SETTINGS.keys()].map((key) => [environmentName(key), key]));
    for (const [name, value] of Object.entries(environment)) {
      if (!name.startsWith("CAIRN_") || OTHER_CAIRN_NAMES.has(name)) continue;
      if (isKubernetesVariable(name, value ?? "")) continue;
      const key = keys.get(name);
      if (key === undefined) {
        const meant = settingMeantBy(name);
        const near = meant === null ? nearestKey(name, keys.keys()) : environmentName(meant);
        const hint = near === null ? "" : `; did you mean ${near}?`;
        this.problems.push(`${name}: not a setting${hint} (environment)`);
      } else if (value !== undefined && value !== "") {
        // An empty variable counts as not set: compose files and unit files write those.
        this.#give(key, value, name);
      }
    }
  }

  #readFile(file: string): void {
    let content: string;
    try {
      content = readText(file, "config-file");
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      this.problems.push(`${error.message} (${this.originOf("config-file")})`);
      return;
    }
    const parsed = parseConfigFile(content);
    for (const { what, line } of parsed.problems) {
      this.problems.push(`config-file: ${what} (${file}:${line})`);
    }
    for (const { key, typed, value, line } of parsed.settings) {
      const at = `${file}:${line}`;
      if (isSetting(key) && key !== "config-file") {
        this.#give(key, typed, at, value);
        continue;
      }
      const near = nearestKey(key, SETTINGS.keys());
      const hint = near === null || near === key ? "" : `; did you mean ${near}?`;
      this.problems.push(`${key}: not a setting of the configuration file${hint} (${at})`);
    }
  }
}

function isSetting(name: string): name is SettingName {
  return SETTINGS.has(name as SettingName);
}

function describeValue(value: unknown): string {
  if (value === null) return "no value";
  const shown = JSON.stringify(value) ?? String(value);
  return shown.length > 80 ? `${shown.slice(0, 77)}...` : shown;
}

/** The known key that differs from an unknown one by a typing error, if there is one. */
function nearestKey(unknown: string, known: Iterable<string>): string | null {
  let best: string | null = null;
  let bestDistance = 3;
  const plain = (key: string) =>
    key
      .toLowerCase()
      .replace(/^(?:cairn|-)[-_]/, "")
      .replaceAll("_", "-");
  for (const key of known) {
    const distance = editDistance(plain(unknown), plain(key));
    if (distance < bestDistance) [best, bestDistance] = [key, distance];
  }
  return best;
}
