// Bodies that would be expensive to parse are refused before that.

import { expect, test, vi } from "vitest";
import { produceBodyOf } from "../../../src/adapters/rest/rest-json.ts";
import { APPEND_RECORDS_MAX } from "../../../src/api/proto/cairn-append.ts";

const parseHeaders = (headers: string) =>
  produceBodyOf(Buffer.from(`{"record":{"headers":${headers}}}`));

test.for([
  "[".repeat(100_000) + "]".repeat(100_000),
  `[${"[],".repeat(100_000)}[]]`,
  `[${"{},".repeat(100_000)}{}]`,
])("a body of countless arrays or objects is not parsed: %#", (headers) => {
  using parse = vi.spyOn(JSON, "parse");
  expect(parseHeaders(headers)).toMatchObject({ what: expect.stringContaining("more arrays") });
  expect(parse).not.toHaveBeenCalled();
});

test("a record may have the most headers, and brackets and quotes in their names", () => {
  const headers = Array(APPEND_RECORDS_MAX).fill({ name: '\\"[{' });
  expect(parseHeaders(JSON.stringify(headers))).toHaveProperty(
    "headers.length",
    APPEND_RECORDS_MAX,
  );
});
