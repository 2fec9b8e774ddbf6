// Reads flags as Kafka's tools do: `--flag value` or `--flag=value`, also abbreviated.

export class UsageError extends Error {}

/** What each flag takes. */
export type FlagKinds<Name extends string> = Readonly<Record<Name, "nothing" | "value" | "values">>;

/** The values of each flag that was given. */
export type Flags<Name extends string> = Partial<Record<Name, string[]>>;

export function parseFlags<Name extends string>(
  words: readonly string[],
  kinds: FlagKinds<Name>,
): Flags<Name> {
  const names = Object.keys(kinds) as Name[];
  const flags: Flags<Name> = {};
  for (const rest = [...words]; rest.length > 0;) {
    const word = rest.shift() ?? "";
    const [, typed = "", inline] = /^--?([\w-]{4,})(?:=(.*))?$/s.exec(word) ?? [];
    const matches = names.filter((name) => typed !== "" && name.startsWith(typed));
    const [name] = matches;
    if (name === undefined || matches.length > 1) {
      const known = names.map((each) => `--${each}`).join(", ");
      throw new UsageError(`${word} is not a recognized option. Cairn's stand-in knows ${known}`);
    }
    const kind = kinds[name];
    if (name in flags && kind === "value") throw new UsageError(`--${name} is given twice`);
    const value = kind === "nothing" ? inline : (inline ?? rest.shift());
    if ((kind === "nothing") !== (value === undefined))
      throw new UsageError(`--${name} takes ${kind === "nothing" ? "no" : "a"} value`);
    flags[name] = [...(flags[name] ?? []), value ?? ""];
  }
  return flags;
}
