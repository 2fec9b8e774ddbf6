// Loads the mutants, which are in the repository (test/suites/mutants) but not in the package.

import { BadArgument } from "./command-line.ts";

export async function importMutants(): Promise<Mutants> {
  try {
    const [run, catalogue, build, plans] = await Promise.all([
      import("../../test/suites/mutants/run.ts"),
      import("../../test/suites/mutants/catalogue.ts"),
      import("../../test/suites/mutants/build.ts"),
      import("../../test/suites/mutants/plans.ts"),
    ]);
    return { ...run, ...catalogue, ...build, ...plans };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ERR_MODULE_NOT_FOUND") throw error;
    throw new BadArgument(
      "mutants need a clone of the repository, because the package does not contain them",
    );
  }
}

export type Mutants = typeof import("../../test/suites/mutants/run.ts") &
  typeof import("../../test/suites/mutants/catalogue.ts") &
  typeof import("../../test/suites/mutants/build.ts") &
  typeof import("../../test/suites/mutants/plans.ts");
