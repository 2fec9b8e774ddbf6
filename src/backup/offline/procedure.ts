// Work that waits for a disk or for files, written as a generator. A command runs it with promises.
// The simulator has none, and resumes the same generator whenever its disk has made a step.

/** A procedure yields a function that starts the wait, and is resumed with the result. */
export type Procedure<Result = void> = Generator<() => Promise<unknown>, Result, unknown>;

/** Like `await`, but a value that is no promise does not suspend the procedure. */
export function* awaited<Value>(value: Value | Promise<Value>): Procedure<Value> {
  return value instanceof Promise ? ((yield () => value) as Value) : value;
}

/** Like `for await`. It stops when `take` returns false. */
export function* forEach<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  take: (item: Item) => Procedure<boolean>,
): Procedure {
  const each = Symbol.iterator in items ? items[Symbol.iterator]() : items[Symbol.asyncIterator]();
  try {
    for (let next = yield* awaited(each.next()); next.done !== true;) {
      if (!(yield* take(next.value))) return;
      next = yield* awaited(each.next());
    }
  } finally {
    yield* awaited(each.return?.());
  }
}

/** Runs `take` for all items, with at most `atOnce` of them waiting. None begins after an error. */
export function* forEachAtOnce<Item>(
  items: readonly Item[],
  atOnce: number,
  take: (item: Item) => Procedure,
): Procedure {
  let next = 0;
  function* work(): Procedure {
    try {
      while (next < items.length) yield* take(items[next++] as Item);
    } finally {
      next = items.length;
    }
  }
  const waiting = Array.from({ length: atOnce }, work)
    .map((procedure) => ({ procedure, step: procedure.next() }))
    .filter(({ step }) => step.done !== true);
  if (waiting.length > 0)
    yield () => Promise.all(waiting.map(({ procedure, step }) => finish(procedure, step)));
}

/** `first` is the last step of a procedure that has begun. */
export async function finish<Result>(
  procedure: Procedure<Result>,
  first = procedure.next(),
): Promise<Result> {
  let step = first;
  while (step.done !== true) {
    step = await step.value().then(
      (value) => procedure.next(value),
      (error: unknown) => procedure.throw(error),
    );
  }
  return step.value;
}
