// `cairn docs` finds a page by every name that a user may have, and reads nothing else.

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { lookUp } from "../../src/cli/docs.ts";

/** A page's path as messages print it. */
const printed = (page: string): string => `docs/${page}.md`;

describe("in a small manual", () => {
  const root = mkdtempSync(path.join(tmpdir(), "cairn-docs-"));
  afterAll(() => rmSync(root, { recursive: true }));
  const manual = path.join(root, "docs");
  const RESTORE =
    "## The `restore` [command](x.md)\n\n```sh\n# a comment\n```\n\n### To a time\n\nA.\n";
  const BACKUPS = `# Backups\n\n${RESTORE}\n## Recover\n\nB.\n`;
  mkdirSync(path.join(manual, "operate"), { recursive: true });
  writeFileSync(path.join(manual, "README.md"), "# Index\n");
  writeFileSync(path.join(manual, "operate", "backups.md"), BACKUPS);
  writeFileSync(path.join(manual, "operate", "disks.md"), "<!-- Generated. -->\n# Disks\n");
  writeFileSync(path.join(root, "outside.md"), "Not a page.\n");
  symlinkSync(path.join(root, "outside.md"), path.join(manual, "linked.md"));
  symlinkSync(root, path.join(manual, "above"));

  test.each([
    "backups",
    "Backups.md",
    "operate/backups",
    "../operate/backups.md",
    printed("operate/backups"),
    `(${printed("operate/backups")}).`,
    printed("backups"),
  ])("%s is the whole page", (link) => {
    expect(lookUp(link, manual)).toEqual({ text: BACKUPS });
  });

  test("an anchor selects a section with its subsections", () => {
    expect(lookUp("backups#the-restore-command", manual)).toEqual({ text: RESTORE });
    expect(lookUp("backups#recover", manual)).toEqual({ text: "## Recover\n\nB.\n" });
  });

  test("an unknown anchor gives the whole page, with a warning", () => {
    expect(lookUp("backups#a-comment", manual)).toEqual({
      text: BACKUPS,
      warning: expect.stringContaining("has no section #a-comment"),
    });
  });

  test("a generated page lacks its note to contributors", () => {
    expect(lookUp("disks", manual).text).toBe("# Disks\n");
  });

  test.each([
    ["bakcups", "backups"],
    ["disk", "disks"],
    ["operate", "backups, disks"],
  ])("for %s, it suggests %s", (link, names) => {
    expect(() => lookUp(link, manual)).toThrow(`no page "${link}"; did you mean ${names}?`);
  });

  test.each([
    "../outside",
    path.join(root, "outside.md"),
    "linked",
    "above/outside",
    "src/README.md",
    "",
    "__proto__",
  ])('"%s" is no page', (link) => {
    expect(() => lookUp(link, manual)).toThrow("the manual has no page");
  });

  test("a missing manual is named", () => {
    expect(() => lookUp("backups", path.join(root, "gone"))).toThrow("the manual is not installed");
  });
});

describe("in the real manual", () => {
  test.each([
    ["configuration", "memory"],
    ["disks", "disk-damage"],
    ["kafka-differences", "tools-that-manage-replicas"],
    ["members", "copied-and-moved-directories"],
    ["members", "rolled-back-volumes"],
    ["runbooks", "a-disk-has-failed"],
    ["runbooks", "old-machines-have-returned"],
    ["runbooks", "the-majority-is-lost"],
    ["security", "rotation"],
  ])("%s has the section #%s, which 0.5 prints", (page, anchor) => {
    expect(lookUp(`${printed(page)}#${anchor}`, "docs").warning).toBeUndefined();
  });
});

describe("the bundled command", () => {
  const { bin } = JSON.parse(readFileSync("package.json", "utf8")) as { bin: { cairn: string } };
  const command = [path.resolve(bin.cairn), "docs"];
  const run = (...args: string[]) =>
    spawnSync(process.execPath, [...command, ...args], { cwd: tmpdir(), encoding: "utf8" });

  test("prints the index in any directory", () => {
    const stdout = readFileSync(printed("README"), "utf8");
    expect(run()).toMatchObject({ status: 0, stdout, stderr: "" });
  });

  test("exits with 64 for an unknown page", () => {
    const stderr = expect.stringContaining("did you mean backups?");
    expect(run("backup")).toMatchObject({ status: 64, stdout: "", stderr });
  });

  test("ends quietly if the reader has gone", async () => {
    const child = spawn(process.execPath, [...command, "client-api"]);
    child.stdout.destroy();
    const [complaints, [code]] = await Promise.all([child.stderr.toArray(), once(child, "exit")]);
    expect({ code, complaints }).toEqual({ code: 0, complaints: [] });
  });
});
