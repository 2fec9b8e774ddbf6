// What is wrong with a member now, by its status. `cairn status`, `cairn doctor` and the console show it.

import type { ServerStatus } from "../../client/client.ts";
import { type ClusterFinding, findingOf, isCondition } from "../../core/base/problems.ts";
import { roundedSize } from "./topic-settings.ts";

/** With `members` empty, the texts do not begin with the member's name. */
export function* problemsOfMember(
  status: ServerStatus,
  members: readonly string[] = [status.name],
): Generator<ClusterFinding> {
  const { state, leader, conditions, disk, offload } = status;
  if (state === "poisoned") yield findingOf("disk-failed", members);
  if (state !== "serving") yield findingOf("not-serving", members, `it is ${state}`);
  else if (leader === "") yield findingOf("no-leader", members);
  const isFilling = disk?.room === "full" || disk?.room === "scarce";
  if (isFilling)
    yield findingOf(
      "disk-nearly-full",
      members,
      disk.totalBytes > 0 ? roundedSize(disk.spareBytes) : "",
    );
  for (const code of conditions) {
    // A later release may have more conditions.
    if (!isCondition(code)) yield { ...findingOf("log-trouble", members, code), code };
    else if (code !== "disk-nearly-full" || !isFilling) yield findingOf(code, members);
  }
  if (disk?.damage) yield findingOf("log-trouble", members, disk.damage);
  if (offload?.problem) yield findingOf("offload-trouble", members, offload.problem);
}
