// Names a call to a backend by its first bytes, for the story of a run. A name has no values of the
// call, apart from those in an HTTP path.

const START_BYTES = 200;

const PATTERNS = [
  // HTTP/1: the method, and the path without its query.
  /^([A-Z]{3,7} \/[!-"$->@-~]{0,60})\S* HTTP\/1/,
  // Redis: the command.
  /^\*\d+\r\n\$\d+\r\n([A-Za-z._]+)\r\n/,
  // PostgreSQL's Query and Parse: the first words of the statement.
  /^(?:Q\0.{3}|P\0.{3}[^\0]*\0)\s*([A-Za-z]+(?: [A-Za-z_"][\w."]*(?![\w."'])){0,2})/s,
];

/** Such as `POST /charges`, `SET` or `INSERT INTO invoices`. Null for other protocols, and for TLS. */
export function nameOfCall(chunk: Buffer): string | null {
  const start = chunk.toString("latin1", 0, START_BYTES);
  return PATTERNS.map((pattern) => pattern.exec(start)?.[1]).find(Boolean) ?? null;
}
