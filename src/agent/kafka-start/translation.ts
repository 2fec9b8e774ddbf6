// Collects what the translation of a Kafka container's variables has found: Cairn's settings with their
// origins, and the reasons to stop. It knows which variables no rule has read yet.

import type { SettingName } from "../config/settings.ts";
import { keyOf, type Variable, variablesIn } from "./variables.ts";

export const KAFKAS_DEFAULT = "Kafka's default";

export interface Translated {
  readonly value: string;
  /** The variable's name, or another reason. */
  readonly origin: string;
}

export class Translation {
  readonly settings: Map<SettingName, Translated> = new Map();
  /** Each begins with the line to change. */
  readonly stops: string[] = [];
  readonly notes: string[] = [];
  readonly #given = new Map<string, Variable>();
  readonly #read = new Set<string>();

  constructor(environment: NodeJS.ProcessEnv) {
    for (const variable of variablesIn(environment)) {
      const key = keyOf(variable.name);
      if (key === null) continue;
      const other = this.#given.get(key);
      // The old image read one of the two, and nothing says which image that was.
      if (other !== undefined && other.value !== variable.value)
        this.stops.push(`${variable.name}: contradicts ${other.name}; delete one of them`);
      this.#given.set(key, variable);
    }
  }

  get names(): string[] {
    return [...this.#given.values()].map(({ name }) => name);
  }

  get unread(): (readonly [key: string, variable: Variable])[] {
    return [...this.#given].filter(([key]) => !this.#read.has(key));
  }

  /** Undefined if the variable is not set. */
  read(key: string): string | undefined {
    this.#read.add(key);
    return this.#given.get(key)?.value;
  }

  /** Like `read`, for a variable that only gives a hint, and is still logged as having no meaning. */
  peek(key: string): string | undefined {
    return this.#given.get(key)?.value;
  }

  /** The name of the first of these variables that is set. */
  originOf(...keys: string[]): string {
    return keys.map((key) => this.#given.get(key)?.name).find(Boolean) ?? KAFKAS_DEFAULT;
  }

  set(setting: SettingName, value: string | number | boolean, origin: string): void {
    this.settings.set(setting, { value: `${value}`, origin });
  }

  stop(key: string, why: string): void {
    this.stops.push(`${this.originOf(key)}: ${why}`);
  }
}
