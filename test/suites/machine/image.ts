// Builds the image in a guest, with the command of the manual.

import { existsSync } from "node:fs";
import path from "node:path";
import { inject } from "vitest";
import { blocksOf } from "../deploy/page.ts";
import { buildFirstStage } from "./first-stage.ts";
import type { Guest } from "./guest.ts";

/** Leaves Docker running. `folder` is an empty one to work in. All files of a run share the first stage. */
export async function bootWithImage(guest: Guest, folder: string): Promise<void> {
  const stage = path.join(inject("jobFolder"), "stage");
  if (!existsSync(stage)) buildFirstStage(folder, stage);
  const [build] = blocksOf("Containers").join("").trim().split("\n");
  await guest.boot();
  await guest.run(`cp -r /job/prefix/lib/node_modules/cairnlog/deploy .; systemctl start docker
    ${build} --progress plain --build-context build=/job/stage`);
}
