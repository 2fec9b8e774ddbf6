// Lists the fields of a user's state machine, also the private ones, in a form that can be compared.
// The form leaves out what a right snapshot may change: classes, and the order within a collection.

import type { Runtime } from "node:inspector";
import { inspect, types } from "node:util";
import { runInThisContext } from "node:vm";

export interface MachineField {
  /** Equal for equal values. */
  readonly text: string;
  /** For people. Call it before the machine changes. */
  show(): string;
}

/** A field has a path of at most so many names, and so many levels below it are compared. */
const DEPTH_MAX = 4;
const SHOWN = { breakLength: Infinity, compact: true, maxArrayLength: 10, maxStringLength: 100 };
/** The global through which the inspector reaches an object. */
const HOLDER = "__cairnlogInspected";

/** By their paths, such as `stock.#counts`. A collection is one field. */
export function fieldsOf(machine: object): Map<string, MachineField> {
  const fields = new Map<string, MachineField>();
  const seen = new Set([machine]);
  const add = (owner: object, above: readonly string[]): void => {
    for (const [name, value] of [...dataOf(owner), ...privateFieldsOf(owner)].filter(isState)) {
      const path = [...above, name];
      if (!isRecord(value) || path.length === DEPTH_MAX) {
        const shown = inspect.bind(null, value, SHOWN) as () => string;
        fields.set(path.join("."), { text: textOf(value, DEPTH_MAX), show: shown });
      } else if (!seen.has(value)) {
        seen.add(value);
        add(value, path);
        seen.delete(value);
      }
    }
  };
  add(machine, []);
  return fields;
}

/** The functions of `types` also work on the objects of another realm, as under Jest. */
function isRecord(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  return !types.isDate(value) && !ArrayBuffer.isView(value) && itemsOf(value) === null;
}

function itemsOf(value: object): unknown[] | null {
  if (types.isMap(value)) return [...value].map(([key, item]) => ({ key, item }));
  return Array.isArray(value) || types.isSet(value) ? [...(value as Iterable<unknown>)] : null;
}

/** It calls no getter. */
function dataOf(owner: object): [string, unknown][] {
  const descriptors = Object.entries(Object.getOwnPropertyDescriptors(owner));
  return descriptors.map(([name, { value }]) => [name, value]);
}

function isState([, value]: [string, unknown]): boolean {
  return value !== undefined && typeof value !== "function";
}

function textOf(value: unknown, depth: number): string {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value !== "object" || value === null) return String(value ?? null);
  if (types.isDate(value)) return `date ${value.getTime()}`;
  if (ArrayBuffer.isView(value))
    return Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("hex");
  if (depth === 0) return "…";
  const parts =
    itemsOf(value)?.map((item) => textOf(item, depth - 1)) ??
    dataOf(value)
      .filter(isState)
      .map(([name, item]) => `${name}:${textOf(item, depth - 1)}`);
  return `{${parts.sort()}}`;
}

/** Only the inspector can read them. Without one, there are none. */
function privateFieldsOf(owner: object): [string, unknown][] {
  if (!process.features.inspector || !mayHavePrivateFields(owner)) return [];
  const session = new (process.getBuiltinModule("node:inspector").Session)();
  // A session of the same thread answers at once.
  const post = <Result>(method: string, parameters: object): Result => {
    let answer: unknown;
    session.post(method, parameters, (_, result) => {
      answer = result;
    });
    return answer as Result;
  };
  const holder = { owner, values: [] as unknown[] };
  const global: object = runInThisContext("globalThis");
  const idOf = (expression: string): string | undefined =>
    post<Runtime.EvaluateReturnType>("Runtime.evaluate", { expression }).result.objectId;
  try {
    Reflect.set(global, HOLDER, holder);
    session.connect();
    const { privateProperties = [] } = post<{ privateProperties?: Runtime.PropertyDescriptor[] }>(
      "Runtime.getProperties",
      { objectId: idOf(`${HOLDER}.owner`), ownProperties: true },
    );
    post("Runtime.callFunctionOn", {
      objectId: idOf(HOLDER),
      functionDeclaration: "function (...values) { this.values = values; }",
      arguments: privateProperties.map(({ value }) => value ?? {}),
    });
    return privateProperties.map(({ name }, nth) => [name, holder.values[nth]]);
  } catch {
    // Node.js refuses the inspector under its permission model.
    return [];
  } finally {
    session.disconnect();
    Reflect.deleteProperty(global, HOLDER);
  }
}

/** PERF: the inspector is slow, so it is asked only about classes whose source has a `#`. */
function mayHavePrivateFields(owner: object): boolean {
  const prototype = Object.getPrototypeOf(owner);
  if (prototype === null) return false;
  return `${prototype.constructor}`.includes("#") || mayHavePrivateFields(prototype);
}
