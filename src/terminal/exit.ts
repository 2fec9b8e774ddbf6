// The exit codes of commands, and the errors with which they end. main.ts prints them.

import { describeError, Failure } from "../core/base/failure.ts";

export { describeError };

export const EXIT = {
  ok: 0,
  /** The command failed. Standard error says why. */
  failed: 1,
  /** The command has worked, and what it was to print does not exist. */
  absent: 2,
  /** The command line, the environment or a configuration file is wrong (EX_USAGE of sysexits). */
  usage: 64,
  /** Ctrl-C before the work was complete (128 + SIGINT). */
  interrupted: 130,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** Ends the command. Each line is printed with the program's name in front. */
export class CommandError extends Failure {
  override readonly name = "CommandError";
  readonly exitCode: ExitCode;

  constructor(lines: string | readonly string[], exitCode: ExitCode = EXIT.failed) {
    super(lines, exitCode === EXIT.usage ? "bad-input" : "failed");
    this.exitCode = exitCode;
  }
}

/** The reader of the output has gone (`| head`). That is not a failure. */
export class OutputClosed extends Error {
  override readonly name = "OutputClosed";
}

export function exitCodeOfFailure(failure: Failure): ExitCode {
  if (failure instanceof CommandError) return failure.exitCode;
  return failure.reason === "bad-input" ? EXIT.usage : EXIT.failed;
}
