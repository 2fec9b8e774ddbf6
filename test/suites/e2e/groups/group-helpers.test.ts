// The table of group-helpers.ts with today's workers. test/suites/deep runs it beside a worker of the last release.

import { connect } from "../../../../src/client/client.ts";
import { testGroupHelpers } from "./group-helpers.ts";

testGroupHelpers(connect);
