// Removes `readonly`, for an object that is built field by field. PERF: a spread is several times
// slower.

export type Writable<Type> = { -readonly [Name in keyof Type]: Type[Name] };
