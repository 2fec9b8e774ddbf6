// Links lead to existing files and headings: those in Markdown, and the pages of the manual that
// source, messages, help and deployment files name. The manual has an index, and a limit on its size.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";

const WRITTEN_PAGES_MAX = 42;
/** As `wc -w` counts them, with code and the bars of tables. */
const WRITTEN_WORDS_MAX = 52_750;

const FOLDERS = [
  "bench",
  "deploy",
  "docs",
  "examples",
  "proto",
  "scenarios",
  "scripts",
  "sim",
  "src",
  "test",
];
const files = FOLDERS.flatMap((folder) =>
  readdirSync(folder, { recursive: true, withFileTypes: true }),
)
  .filter((entry) => entry.isFile())
  .map((entry) => path.join(entry.parentPath, entry.name))
  // The template's links are checked in the page made from it.
  .filter((file) => !file.endsWith("template.md"))
  .concat("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md");
const pages = files.filter((file) => file.endsWith(".md"));

/** A heading as GitHub makes an anchor of it. */
function anchorOf(heading: string): string {
  const text = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").toLowerCase();
  return text
    .trim()
    .replace(/[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");
}

const firstLine = (text: string): string => text.slice(0, text.indexOf("\n"));

function anchorsIn(file: string): string[] {
  const text = readFileSync(file, "utf8").replace(/^```[\s\S]*?^```/gm, "");
  return [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading = ""]) => anchorOf(heading));
}

function isBroken(page: string, link: string): boolean {
  const [file = "", anchor] = link.split("#");
  const target = file === "" ? page : path.join(path.dirname(page), file);
  if (!existsSync(target)) return true;
  return anchor !== undefined && target.endsWith(".md") && !anchorsIn(target).includes(anchor);
}

test.each(pages)("the links of %s have existing targets", (page) => {
  const text = readFileSync(page, "utf8").replace(/^```[\s\S]*?^```/gm, "");
  const links = [...text.matchAll(/\]\(([^)\s]+)\)/g)].map(([, link = ""]) => link);
  const own = links.filter((link) => !/^[a-z]+:/.test(link));
  expect(own.filter((link) => isBroken(page, link))).toEqual([]);
});

test("the pages that other files name exist", () => {
  const named = files
    .filter((file) => !/^test\b.*\.json$/.test(file))
    .flatMap((file) => {
      const links =
        readFileSync(file, "utf8").match(/(?<![\w.])docs\/(?:[\w-]+\/)*[\w-]+\.md(?:#[\w-]+)?/g) ??
        [];
      return links.map((link) => ({ file, link }));
    });
  expect(named).not.toEqual([]);
  expect(named.filter(({ link }) => isBroken("README.md", link))).toEqual([]);
});

test.each(["CONTRIBUTING.md", "sim/README.md", "src/api/kafka/README.md"])(
  "the paths in %s exist",
  (page) => {
    const paths = readFileSync(page, "utf8").match(
      /(?<=`)(?:src|sim|test|scripts)\/[\w./-]+(?=`)/g,
    );
    expect(paths?.filter((name) => !existsSync(name))).toEqual([]);
  },
);

describe("the manual", () => {
  const folders = readdirSync("docs", { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)
    .filter((folder) => pages.some((page) => page.startsWith(`docs/${folder}/`)));
  const manual = pages.filter((page) => /^docs\/.+\//.test(page));

  test("the index leads to every page, under the heading of its folder", () => {
    const sections = readFileSync("docs/README.md", "utf8").split(/^## /m);
    const isListed = (page: string): boolean => {
      const link = path.relative("docs", page);
      const section = sections.find((each) => link.startsWith(`${anchorOf(firstLine(each))}/`));
      return section?.includes(`](${link})`) ?? false;
    };
    expect(manual).toContain("docs/start/getting-started.md");
    expect(manual.filter((page) => !isListed(page))).toEqual([]);
  });

  test("the README leads to every folder", () => {
    const readme = readFileSync("README.md", "utf8");
    const linked = [...readme.matchAll(/\]\(docs\/README\.md#(\w+)\)/g)].map(([, name]) => name);
    expect(linked.sort()).toEqual(folders.sort());
  });

  // Before you raise a limit, remove a corner from the product, or let its error explain it.
  test("the pages written for users stay within their limits", () => {
    const written = manual
      .filter((page) => !page.startsWith("docs/internals/"))
      .map((page) => readFileSync(page, "utf8"))
      .filter((text) => !text.startsWith("<!-- Generated"));
    expect(written.length).toBeLessThanOrEqual(WRITTEN_PAGES_MAX);
    expect(written.join("\n").match(/\S+/g)?.length).toBeLessThanOrEqual(WRITTEN_WORDS_MAX);
  });

  test("no page has a twin for its details", () => {
    expect(pages.filter((page) => page.endsWith("-details.md"))).toEqual([]);
  });
});

test("other files name a section by its anchor, which can be checked", () => {
  const byTitle = /docs\/[\w/-]+\.md, "?[A-Z]|" in docs\/\w/;
  const others = files.filter((file) => /^(src|deploy)\//.test(file));
  expect(others.filter((file) => byTitle.test(readFileSync(file, "utf8")))).toEqual([]);
});
