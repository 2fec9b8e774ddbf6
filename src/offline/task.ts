// Work that waits for a disk or for files, written as a generator. A command runs it with promises.
// The simulator has none, and resumes the same generator whenever its disk has made a step.

/** It yields a function that starts the wait, and is resumed with the result. */
export type Task<Result = void> = Generator<() => Promise<unknown>, Result, unknown>;

/** Like `await`, but a value that is no promise does not suspend the task. */
export function* awaited<Value>(value: Value | Promise<Value>): Task<Value> {
  return value instanceof Promise ? ((yield () => value) as Value) : value;
}

/** Like `for await`. It stops when `take` returns false. */
export function* forEach<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  take: (item: Item) => Task<boolean>,
): Task {
  const each = Symbol.iterator in items ? items[Symbol.iterator]() : items[Symbol.asyncIterator]();
  try {
    for (let next = yield* awaited(each.next()); next.done !== true; ) {
      if (!(yield* take(next.value))) return;
      next = yield* awaited(each.next());
    }
  } finally {
    yield* awaited(each.return?.());
  }
}

export async function finish<Result>(task: Task<Result>): Promise<Result> {
  let step = task.next();
  while (step.done !== true) {
    step = await step.value().then(
      (value) => task.next(value),
      (error: unknown) => task.throw(error),
    );
  }
  return step.value;
}
