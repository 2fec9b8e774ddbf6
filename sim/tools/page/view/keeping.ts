// Lets the user keep a run: as a link, or as a plan file with the command that repeats it.

import type { SavedPlan } from "../timeline.ts";
import { byId, html, write } from "./dom.ts";

/** How the user starts the simulator. */
export const COMMAND: string = decodeURIComponent(
  document.documentElement.dataset["command"] ?? "npm run sim --",
);

export function tellKept(...parts: (Node | string)[]): void {
  byId("kept").replaceChildren(...parts);
}

/** The address of a file or of a local server means nothing on another computer. */
const IS_LOCAL =
  /^(|localhost|127\..*|\[::1\])$/.test(location.hostname) || location.protocol === "file:";
/** The page before its script has changed it. */
const BLANK_PAGE = document.documentElement.cloneNode(true) as HTMLElement;

if (IS_LOCAL) write(byId("link"), "Save as a page");

/** Offers the run in a form that somebody else can open. */
export async function offerRun(): Promise<void> {
  if (!IS_LOCAL) return offerLink();
  BLANK_PAGE.querySelector("body")?.setAttribute("data-address", location.hash.slice(1));
  const link = download("cairn-run.html", `<!doctype html>\n${BLANK_PAGE.outerHTML}`, "text/html");
  tellKept(
    "Saved as ",
    link,
    ". Send this file: it repeats the run in a browser, and needs nothing else.",
  );
}

/** Shows the address of the page, and copies it if the browser allows that. */
async function offerLink(): Promise<void> {
  const field = html("input", { readonly: true, value: location.href, "aria-label": "The link" });
  const note = html("span", {}, "This link repeats the run:");
  tellKept(note, field);
  field.select();
  try {
    await navigator.clipboard.writeText(location.href);
    note.textContent = "Copied. This link repeats the run:";
  } catch {
    // The link is selected, so the user can copy it.
  }
}

/** Downloads a plan. `note` says how its run differs from what is shown. */
export function offerPlan({ text, digest, bug }: SavedPlan, note = ""): void {
  const file = `plan-${digest.slice(0, 8)}.json`;
  const link = download(file, text, "application/json");
  const command = `${COMMAND} --plan ${file} --verbose${bug === undefined ? "" : ` --mutant ${bug}`}`;
  tellKept(
    "Saved as ",
    link,
    `. ${note}This repeats it, with digest ${digest}: `,
    html("code", {}, command),
  );
}

/** Returns a link that downloads the file again. */
function download(file: string, text: string, type: string): HTMLAnchorElement {
  const href = URL.createObjectURL(new Blob([text], { type }));
  const link = html("a", { href, download: file }, file);
  link.click();
  return link;
}
