// The exit codes of commands, and the errors with which they end. main.ts prints them.

export const EXIT = {
  ok: 0,
  /** The command failed. Standard error says why. */
  failed: 1,
  /** The command line, the environment or a configuration file is wrong (EX_USAGE of sysexits). */
  usage: 64,
  /** Ctrl-C before the work was complete (128 + SIGINT). */
  interrupted: 130,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** Ends the command. Each line is printed with the program's name in front. */
export class CommandError extends Error {
  override readonly name = "CommandError";
  readonly lines: readonly string[];
  readonly exitCode: ExitCode;

  constructor(lines: string | readonly string[], exitCode: ExitCode = EXIT.failed) {
    const list = typeof lines === "string" ? [lines] : lines;
    super(list.join("\n"));
    this.lines = list;
    this.exitCode = exitCode;
  }
}

/** The reader of the output has gone (`| head`). That is not a failure. */
export class OutputClosed extends Error {
  override readonly name = "OutputClosed";
}

/** The message of any thrown value, on one line. */
export function describeError(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  return text.replace(/\s*\n\s*/g, "; ");
}
