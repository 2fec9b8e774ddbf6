// How long `cairn admin` waits for a change of members.
import { expect, test, vi } from "vitest";
import { awaitChange } from "../../src/cli/admin.ts";
import { CairnError } from "../../src/client/client.ts";

const change = { kind: "promote", name: "n4" } as const;
const late = new CairnError("deadline-exceeded", "no answer until the deadline");

test("a change that outlasts a call is awaited", async () => {
  const changeMembership = vi.fn().mockRejectedValueOnce(late).mockResolvedValue(undefined);
  await awaitChange({ changeMembership }, change);
  expect(changeMembership.mock.calls).toEqual([[change], [change]]);
});

test.each([
  ["change-refused", 1],
  ["unreachable", 1],
  ["deadline-exceeded", 14],
] as const)("%s is reported after %i calls", async (code, calls) => {
  const changeMembership = vi.fn().mockRejectedValue(new CairnError(code, "why"));
  await expect(awaitChange({ changeMembership }, change)).rejects.toMatchObject({ code });
  expect(changeMembership).toHaveBeenCalledTimes(calls);
});
