// Finds Chromium. Without it, tests fail under CAIRN_REQUIRE_ALL=1 and are skipped otherwise.

import { spawnSync } from "node:child_process";

const places = ["chromium", "chromium-browser", "google-chrome"];
export const executablePath =
  places
    .map((name) => spawnSync("which", [name], { encoding: "utf8" }).stdout.trim())
    .find((place) => place !== "") ?? "";
export const isExcused = executablePath === "" && process.env["CAIRN_REQUIRE_ALL"] !== "1";
if (isExcused) process.stderr.write("browser tests are skipped: Chromium is not installed\n");
