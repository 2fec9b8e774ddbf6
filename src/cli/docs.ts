// `cairn docs`: prints a page of the manual, or one section of it. The argument only selects among
// the pages that the manual's folder lists. It never becomes a path, so nothing else can be read.

import { existsSync, readdirSync, readFileSync } from "node:fs";
import path from "node:path";
import { fileURLToPath } from "node:url";
import { projectFile } from "../adapters/project-files.ts";
import { editDistance } from "../core/base/edit-distance.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { Output, printNote } from "../terminal/terminal.ts";
import { programName } from "./hints.ts";

const MANUAL = fileURLToPath(projectFile("docs"));

const INDEX = "README";
const SUGGESTIONS_MAX = 3;

export interface Excerpt {
  readonly text: string;
  /** Why the text is not what was asked for. */
  readonly warning?: string;
}

export async function runDocs(link: string | undefined): Promise<void> {
  const { text, warning } = lookUp(link ?? INDEX, MANUAL);
  const output = new Output();
  await output.write(text);
  await output.flush();
  if (warning !== undefined) printNote(`warning: ${warning}`);
}

/** Finds what a link such as `backups` or `docs/operate/backups.md#recover` names. */
export function lookUp(link: string, manual: string): Excerpt {
  // A link that was copied from a sentence may bring its punctuation along.
  const [target = "", anchor = ""] = link.replace(/^\(|[).,;:]+$/g, "").split("#");
  const page = findPage(target, pagesIn(manual));
  const text = readFileSync(path.join(manual, `${page}.md`), "utf8").replace(/^<!--.*-->\n/, "");
  if (anchor === "") return { text };
  const section = sectionOf(text, anchor.toLowerCase());
  if (section !== null) return { text: section };
  return { text, warning: `docs/${page}.md has no section #${anchor}, so this is the whole page` };
}

/** The pages, such as `operate/backups`. */
function pagesIn(manual: string): string[] {
  if (!existsSync(manual))
    throw new CommandError(`the manual is not installed: ${manual} is missing`);
  const pagesOf = (folder: string): string[] => {
    const entries = readdirSync(path.join(manual, folder), { withFileTypes: true });
    const below = entries.filter((entry) => entry.isDirectory());
    const own = entries.filter((entry) => entry.isFile() && entry.name.endsWith(".md"));
    return [
      ...below.flatMap(({ name }) => pagesOf(`${folder}${name}/`)),
      ...own.map(({ name }) => `${folder}${name.slice(0, -".md".length)}`),
    ];
  };
  return pagesOf("");
}

const nameOf = (page: string): string => path.posix.basename(page).toLowerCase();

/** Finds a page by its file's name alone, so that links between pages work, too. */
function findPage(target: string, pages: readonly string[]): string {
  const name = nameOf(target).replace(/\.md$/, "");
  // Other folders have a README too, which is not the index.
  const isOtherReadme = name === nameOf(INDEX) && !/^(docs\/|\.\.?\/)?[^/]+$/.test(target);
  const page = pages.find((each) => nameOf(each) === name);
  if (page !== undefined && !isOtherReadme) return page;
  const near = isOtherReadme ? [] : nearestNames(name, pages);
  const hint = near.length === 0 ? "" : `; did you mean ${near.join(", ")}?`;
  throw new CommandError(
    [`the manual has no page "${target}"${hint}`, `\`${programName()} docs\` lists all pages`],
    EXIT.usage,
  );
}

/** The pages of a folder of this name, or else those whose names are similar, the nearest first. */
function nearestNames(name: string, pages: readonly string[]): string[] {
  const inFolder = pages.filter((page) => page.startsWith(`${name}/`));
  if (inFolder.length > 0) return inFolder.map(nameOf);
  const isSimilar = (other: string): boolean =>
    editDistance(name, other) <= Math.max(2, name.length / 3) ||
    (name.length >= 3 && (other.includes(name) || name.includes(other)));
  return [...new Set(pages.map(nameOf))]
    .filter(isSimilar)
    .sort((a, b) => editDistance(name, a) - editDistance(name, b))
    .slice(0, SUGGESTIONS_MAX);
}

/** The section with this anchor, including its subsections. Null if there is none. */
function sectionOf(text: string, anchor: string): string | null {
  // Code blocks are matched only to skip them, because their comments look like headings.
  const headings = [...text.matchAll(/^```[\s\S]*?^```|^(#+) (.+)$/gm)].flatMap(
    ({ 1: marks, 2: title = "", index }) =>
      marks === undefined ? [] : [{ depth: marks.length, anchor: anchorOf(title), index }],
  );
  const first = headings.find((heading) => heading.anchor === anchor);
  if (first === undefined) return null;
  const next = headings.find(({ index, depth }) => index > first.index && depth <= first.depth);
  return `${text.slice(first.index, next?.index).trimEnd()}\n`;
}

/** A heading as GitHub makes an anchor of it. */
function anchorOf(title: string): string {
  return title
    .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
    .trim()
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");
}
