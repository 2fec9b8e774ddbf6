// Compiles mutants in behind switches, so that any number of them can be on. A switch also counts how
// often it is reached, and how often its mutant gives, or would give, another value.

import type { Change } from "./mutants.ts";

type Switched = Change & { readonly id: number };

/** What a switch has seen in one run. */
export interface Trace {
  readonly hits: number;
  readonly changes: number;
  /** Orders the switches by their first change. */
  readonly firstChange: number;
}

/** Whether a run without changes at this switch proves that the mutant makes no difference in it. */
export function isExact({ form, isPure }: Change): boolean {
  return form.kind === "binary" || (isPure && form.kind !== "statement" && form.kind !== "case");
}

/** Which switches count. Those that are off cost little if they do not. */
export type Tracing = "all" | "on";

/** The text calls the methods of the global `switches`, which must be a `Switchboard`. */
export function withSwitches(text: string, mutants: readonly Switched[], tracing: Tracing): string {
  const isBinary = ({ form }: Change): number => Number(form.kind === "binary");
  const outerFirst = mutants.toSorted(
    (a, b) => a.start - b.start || b.end - a.end || isBinary(a) - isBinary(b),
  );
  return render(text, 0, text.length, outerFirst, tracing === "all" ? switchFor : quietSwitchFor);
}

function render(
  text: string,
  from: number,
  to: number,
  all: readonly Switched[],
  write = switchFor,
): string {
  const [first, ...rest] = all.filter(({ start, end }) => start >= from && end <= to);
  if (first === undefined) return text.slice(from, to);
  const before = text.slice(from, first.start);
  return before + write(text, first, rest) + render(text, first.end, to, rest, write);
}

/** A mutant that is on hides those within it. */
function quietSwitchFor(text: string, mutant: Switched, inner: readonly Switched[]): string {
  const { id, form, start, end } = mutant;
  const from = form.kind === "case" ? form.bodyStart : start;
  const original = render(text, from, end, inner, quietSwitchFor);
  const isOn = `switches.on[${id}] === 1`;
  if (form.kind !== "statement" && form.kind !== "case")
    return `(${isOn} ? ${switchFor(text, mutant, [])} : (${original}))`;
  return `${text.slice(start, from)} { if (${isOn}) switches.flip(${id}); else { ${original} } }`;
}

function switchFor(text: string, mutant: Switched, inner: readonly Switched[]): string {
  const { id, form, start, end, to, isPure } = mutant;
  const original = render(text, start, end, inner);
  const isFlipped = `switches.flip(${id})`;
  if (form.kind === "statement") return `{ if (!${isFlipped}) ${original} }`;
  if (form.kind === "case") {
    const body = render(text, form.bodyStart, end, inner);
    return `${text.slice(start, form.bodyStart)} if (!${isFlipped}) { ${body} }`;
  }
  const hasTwin = inner.some((other) => other.start === start && other.end === end);
  if (form.kind === "binary" && !hasTwin) {
    const sides = form.sides.map(([from, until]) => `(${render(text, from, until, inner)})`);
    return `switches.binary(${id}, ${sides}, ${form.signs.map((sign) => `(a, b) => a ${sign} b`)})`;
  }
  if (isPure) return `switches.either(${id}, () => (${original}), () => (${to}))`;
  if (form.kind !== "constant") return `(${isFlipped} ? (${to}) : (${original}))`;
  return `(switches.isOn(${id}) ? (${isFlipped}, ${to}) : switches.watch(${id}, (${original}), ${to}))`;
}

type Operator = (a: unknown, b: unknown) => unknown;

export class Switchboard {
  /** A mutant that is on was reached more often than allowed. */
  isEndless = false;
  readonly on: Uint8Array;
  readonly #hits: Float64Array;
  readonly #changes: Float64Array;
  readonly #firstChange: Float64Array;
  readonly #hitsMax: number;
  #changed = 0;

  constructor(count: number, on: readonly number[], hitsMax: number) {
    this.on = new Uint8Array(count);
    this.#hits = new Float64Array(count);
    this.#changes = new Float64Array(count);
    this.#firstChange = new Float64Array(count);
    this.#hitsMax = hitsMax;
    for (const id of on) this.on[id] = 1;
  }

  /** By id, of the switches that were reached. */
  get traces(): Record<number, Trace> {
    const traces: Record<number, Trace> = {};
    this.#hits.forEach((hits, id) => {
      if (hits === 0) return;
      const [changes = 0, firstChange = 0] = [this.#changes[id], this.#firstChange[id]];
      traces[id] = { hits, changes, firstChange };
    });
    return traces;
  }

  isOn(id: number): boolean {
    return this.on[id] === 1;
  }

  flip(id: number): boolean {
    return this.#hit(id, true);
  }

  watch(id: number, value: unknown, constant: boolean): unknown {
    this.#hit(id, Boolean(value) !== constant);
    return value;
  }

  binary(id: number, a: unknown, b: unknown, original: Operator, mutated: Operator): unknown {
    const [right, wrong] = [original(a, b), mutated(a, b)];
    return this.#hit(id, !Object.is(right, wrong)) ? wrong : right;
  }

  either(id: number, original: () => unknown, mutated: () => unknown): unknown {
    const value = this.isOn(id) ? mutated() : original();
    this.#hit(id, !givesSame(this.isOn(id) ? original : mutated, value));
    return value;
  }

  #hit(id: number, isChange: boolean): boolean {
    const hits = (this.#hits[id] as number) + 1;
    this.#hits[id] = hits;
    if (hits > this.#hitsMax && this.isOn(id)) {
      this.isEndless = true;
      throw new Error("an endless loop");
    }
    if (isChange) {
      this.#firstChange[id] ||= ++this.#changed;
      this.#changes[id] = (this.#changes[id] as number) + 1;
    }
    return this.isOn(id);
  }
}

function givesSame(evaluate: () => unknown, value: unknown): boolean {
  try {
    return Object.is(evaluate(), value);
  } catch {
    return false;
  }
}
