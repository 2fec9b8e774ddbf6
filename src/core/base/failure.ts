// The error that ends long work, such as a backup or a restore. It says what went wrong, and leaves
// it to the caller to choose an exit code or to log an event.

/** "bad-input": an argument or a setting is wrong, so the same call would fail again. */
export type FailureReason = "failed" | "bad-input";

/** An expected error with a message for operators. Any other error is a bug. */
export class Failure extends Error {
  override readonly name: string = "Failure";
  readonly lines: readonly string[];
  readonly reason: FailureReason;

  constructor(lines: string | readonly string[], reason: FailureReason = "failed") {
    const list = typeof lines === "string" ? [lines] : lines;
    super(list.join("\n"));
    this.lines = list;
    this.reason = reason;
  }
}

/** The message of any thrown value, on one line. */
export function describeError(error: unknown): string {
  // `using` throws this if both a block and its cleanup fail. Its own message names neither.
  if (error instanceof SuppressedError)
    return `${describeError(error.suppressed)}; then ${describeError(error.error)}`;
  const text = error instanceof Error ? error.message : String(error);
  return text.replace(/\s*\n\s*/g, "; ");
}
