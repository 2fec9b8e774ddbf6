// Describes whatever a handler has thrown, for warnings and dead letters. Of an error's other properties,
// only `code` is kept: those of HTTP clients hold requests with their credentials.

import { inspect } from "node:util";

/** With the other headers of a dead letter, these stay below DEAD_HEADERS_BYTES_MAX. */
const BYTES_MAX = { error: 3000, causes: 4000, stack: 8000, message: 300, code: 100 };
const CAUSES_MAX = 10;

export function errorText(error: unknown): string {
  return cut(describe(error), BYTES_MAX.error);
}

/** An error with its causes, because "fetch failed" alone names nothing. */
export function summarizeError(error: unknown, bytesMax: number): string {
  return cut([error, ...causesOf(error)].map(describe).join("; caused by "), bytesMax);
}

/** The causes of an error, and the parts of an AggregateError, one after the other. */
export function causesText(error: unknown): string | undefined {
  return joined(causesOf(error).map(describe), "\n", BYTES_MAX.causes);
}

/** Returns the `code` of the error, or of its first cause that has one. */
export function codeText(error: unknown): string | undefined {
  const code = [error, ...causesOf(error)]
    .map((each) => orElse(() => (each as { code: unknown }).code, undefined))
    .find((each) => typeof each === "string" || typeof each === "number");
  return code === undefined ? undefined : cut(`${code}`, BYTES_MAX.code);
}

export function stackText(error: unknown): string | undefined {
  const stacks = [error, ...causesOf(error)]
    .map((each) => orElse(() => (each as Error).stack, undefined))
    .filter((stack) => typeof stack === "string")
    .map(withShortMessage);
  return joined(stacks, "\nCaused by: ", BYTES_MAX.stack);
}

/** Returns the error itself or its first cause that matches. */
export function findInCauses(error: unknown, matches: (each: unknown) => boolean): unknown {
  return [error, ...causesOf(error)].find((each) => orElse(() => matches(each), false));
}

/** A long message would leave no room for the frames. */
function withShortMessage(stack: string): string {
  const frames = stack.indexOf("\n    at ");
  return frames < 0 ? stack : cut(stack.slice(0, frames), BYTES_MAX.message) + stack.slice(frames);
}

function causesOf(error: unknown): unknown[] {
  const found = new Set([error]);
  for (const each of found) {
    const next = orElse(() => {
      const { cause, errors } = each as AggregateError;
      return [cause, ...(Array.isArray(errors) ? errors.slice(0, CAUSES_MAX) : [])];
    }, []);
    for (const cause of next) if (cause !== undefined && found.size <= CAUSES_MAX) found.add(cause);
  }
  return [...found].slice(1);
}

function describe(error: unknown): string {
  // Test runners such as Jest have their own class Error.
  const isError = () => Error.isError(error) || error instanceof Error;
  return orElse(() => (isError() ? String(error) : inspect(error)), "an unprintable value");
}

/** Getters and `toString` are code of the program, and may throw. */
function orElse<Value>(read: () => Value, otherwise: Value): Value {
  try {
    return read();
  } catch {
    return otherwise;
  }
}

/** Each text gets an equal part of the bytes. */
function joined(texts: readonly string[], between: string, bytesMax: number): string | undefined {
  if (texts.length === 0) return undefined;
  const each = Math.floor(bytesMax / texts.length) - between.length;
  return texts.map((text) => cut(text, each)).join(between);
}

/** Cuts between two characters. */
function cut(text: string, bytesMax: number): string {
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(bytesMax)).read);
}
