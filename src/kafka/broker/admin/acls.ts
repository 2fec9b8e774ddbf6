// Access rules are in the agents' policy file, so these APIs answer as Kafka does without an
// authorizer. Tools such as MirrorMaker accept that answer, but fail if the APIs are missing.

import { CreateAcls, DeleteAcls, DescribeAcls } from "../../protocol/cluster-apis.ts";
import { ERROR } from "../../protocol/error-codes.ts";
import { type Handler, serve } from "../handler.ts";
import { refused } from "./results.ts";

const DISABLED = refused(ERROR.securityDisabled, "Cairn's access rules are in acl-policy-file");

export const ACL_HANDLERS: readonly Handler[] = [
  serve(DescribeAcls, () => DISABLED),
  serve(CreateAcls, ({ creations }) => ({ results: creations.map(() => DISABLED) })),
  serve(DeleteAcls, ({ filters }) => ({ filterResults: filters.map(() => DISABLED) })),
];
