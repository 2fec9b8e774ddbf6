// Lets the user keep a run: as a link, or as a plan file with the command that repeats it.

import type { SavedPlan } from "../timeline.ts";
import { byId, html } from "./dom.ts";

/** How the user starts the simulator. */
export const COMMAND: string = decodeURIComponent(
  document.documentElement.dataset["command"] ?? "npm run sim --",
);

export function tellKept(...parts: (Node | string)[]): void {
  byId("kept").replaceChildren(...parts);
}

/** Shows the address of the page, and copies it if the browser allows that. */
export async function offerLink(): Promise<void> {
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
  const href = URL.createObjectURL(new Blob([text], { type: "application/json" }));
  const link = html("a", { href, download: file }, file);
  const command = `${COMMAND} --plan ${file} --verbose${bug === undefined ? "" : ` --mutant ${bug}`}`;
  tellKept(
    "Saved as ",
    link,
    `. ${note}This repeats it, with digest ${digest}: `,
    html("code", {}, command),
  );
  link.click();
}
