// How the client reads errors that do not come from this release's servers.

import { type ServiceError, status } from "@grpc/grpc-js";
import { expect, test } from "vitest";
import { errorOfCall, remedyOf } from "../../src/client/errors.ts";

test.each(["Topics/Create", "Groups/Join"])("a release without %s is named, not retried", (rpc) => {
  const details = `The server does not implement the method /cairn.v1.${rpc}`;
  const error = errorOfCall({ code: status.UNIMPLEMENTED, details } as ServiceError, "n1:8400");
  expect(error).toMatchObject({ code: "topics-unsupported", facts: { nodes: "n1:8400" } });
  expect(remedyOf(error)).toBe("give-up");
});
