// An event that operators should know of. Adapters make log lines and metrics of it.

export interface Notice {
  readonly level: "debug" | "info" | "warn" | "error";
  /** The name of the event in kebab-case. It never changes, because operators search for it. */
  readonly what: string;
  readonly facts: Readonly<Record<string, string | number | boolean | null>>;
}
