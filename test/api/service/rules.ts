// Rules and callers for the tests of rights in the log.

import { Caller } from "../../../src/api/service/caller.ts";
import { type AccessRule, CLUSTER_NAME } from "../../../src/core/entries/access.ts";

/** From the form that `cairn access list` prints, such as `allow ann read topic/a* from ::1`. */
export function rule(text: string): AccessRule {
  const [permission, subject, operation, object = "", , host = "*"] = text.split(" ");
  const [resourceType, pattern = CLUSTER_NAME] = object.split("/");
  const name = pattern.replace(/(?<=.)\*$/, "");
  const patternType = name === pattern ? "literal" : "prefixed";
  return {
    principal: `User:${subject}`,
    resourceType,
    name,
    patternType,
    operation,
    permission,
    host,
  } as AccessRule;
}

export function overTls(subject: string, host = "127.0.0.1"): Caller {
  return new Caller(subject, {
    method: "",
    peer: `${host}:5000`,
    requestId: null,
    isSecure: true,
    span: null,
  });
}
