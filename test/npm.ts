/** The file that `npm pack --json` has written. npm 12 prints an object, and earlier ones an array. */
export function tarballOf(printed: string): string {
  const [report] = Object.values<{ filename: string }>(JSON.parse(printed));
  if (report === undefined) throw new Error(`npm has packed nothing: ${printed}`);
  return report.filename;
}
