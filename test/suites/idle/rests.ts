// Declares the tests of a file: one world opens all things, and goes through a list of rests. After
// each rest, all things are used at once, and each is a test.

import { afterAll, beforeAll, describe, test } from "vitest";
import { useFolder, useProgram } from "../e2e/program.ts";
import { MINUTE, ShiftedClock } from "./rig/clock.ts";
import { World, type WorldOptions } from "./rig/world.ts";
import { type Occasion, THINGS, type Use } from "./things.ts";

export interface Rest {
  readonly name: string;
  readonly ms: number;
  /** The NAT forgets all connections when the rest begins, and not only the idle ones later. */
  readonly isNatRestarted?: boolean;
  /** The machine first sleeps for this time, during which only its wall clock moves. */
  readonly sleepMs?: number;
  /** The leader is killed just before the things are used. */
  readonly isFailover?: boolean;
}

type Options = Pick<WorldOptions, "stepMs" | "flags"> & { readonly isRealTime?: boolean };

const TIMEOUT_MS = 30 * MINUTE;

/** CAIRN_THINGS=client,worker opens only those. */
const names = process.env["CAIRN_THINGS"]?.split(",") ?? Object.keys(THINGS);

export function testRests(rests: readonly Rest[], { isRealTime, ...options }: Options): void {
  const folder = useFolder();
  let world: World;
  afterAll(() => world?.close());
  useProgram();
  const uses = new Map<string, Use>();
  const values: string[] = [];

  function nextOccasion(isFailover: boolean): Occasion {
    const value = `record-${values.length}`;
    values.push(value);
    return { value, values, isFailover };
  }

  /** Resolves with the error of each thing that failed. */
  async function useAll(occasion: Occasion): Promise<Map<string, unknown>> {
    const errors = new Map<string, unknown>();
    const using = [...uses].map(([name, use]) =>
      use(occasion).catch((error) => errors.set(name, error)),
    );
    await Promise.all(using);
    return errors;
  }

  beforeAll(async () => {
    world = new World({
      ...options,
      folder,
      clock: isRealTime ? null : await ShiftedClock.create(),
    });
    await world.begin();
    for (const name of names) {
      const open = THINGS[name];
      if (open === undefined) throw new Error(`no thing ${name}; there are ${Object.keys(THINGS)}`);
      if (open === null) continue;
      await world.withClient((client) => client.createTopic(name));
      uses.set(name, await open(world, name));
    }
    // In turn, because the programs are still starting, and a call with a short timeout would starve.
    const first = nextOccasion(false);
    for (const use of uses.values()) await use(first);
  }, TIMEOUT_MS);

  for (const { name, ms, sleepMs, isNatRestarted = false, isFailover = false } of rests) {
    const title = [
      name,
      isNatRestarted && "a restart of the NAT",
      isFailover && "a failover",
    ].filter(Boolean);
    describe(`after ${title.join(", ")}`, () => {
      let errors: Map<string, unknown>;
      beforeAll(
        async () => {
          if (isNatRestarted) world.nat.forgetAll();
          if (sleepMs !== undefined) await world.clock?.jump(sleepMs, 0);
          await world.rest(ms);
          if (isRealTime) console.log(`Warnings and errors after ${name}:`, world.warnings());
          if (isFailover) await world.killLeader();
          errors = await useAll(nextOccasion(isFailover));
          await world.startMissing();
        },
        TIMEOUT_MS + (isRealTime ? ms : 0),
      );

      test.for(names)("%s works", (thing, { skip }) => {
        skip(!uses.has(thing));
        if (errors.has(thing)) throw errors.get(thing);
      });
    });
  }
}
