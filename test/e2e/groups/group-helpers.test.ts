// The table of group-helpers.ts with today's workers. test/deep runs it beside a worker of 0.4.

import { connect } from "../../../src/client/client.ts";
import { testGroupHelpers } from "./group-helpers.ts";

testGroupHelpers(connect);
