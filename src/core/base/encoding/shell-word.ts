// Words of the commands that a program prints for its user.

/** Quotes a word for the shell if necessary. */
export function quoted(word: string): string {
  return /^[\w./:,=@+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
