// Resets, half-closes and stalls the real connections of every target. The tests mostly wait, so
// several run side by side.

import { test } from "vitest";
import { cutAtEachStep, stallAtSomeSteps } from "./rig/breaks.ts";
import { Stage } from "./rig/stage.ts";
import { TARGETS } from "./targets.ts";

test.concurrent.for(TARGETS)(
  "%s with %s survives broken connections",
  async ([, security, open], context) => {
    const target = await open(new Stage(context, security));
    await context.annotate(`${await cutAtEachStep(target)} connections were cut`);
    await stallAtSomeSteps(target);
  },
);
