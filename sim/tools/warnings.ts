// Tells the author of a test that it proves less than it seems to. A property test repeats its run
// many times, so each text is emitted only once.

const warned = new Set<string>();

export function warnOfWeakTest(text: string): void {
  if (warned.has(text)) return;
  warned.add(text);
  process.emitWarning(`cairnlog: ${text}`, { code: "CAIRN_WEAK_TEST" });
}
