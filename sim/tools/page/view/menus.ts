// The menus at the top: what to run, and with which bug.

import type { RunSource } from "../engine.ts";
import type { PageState } from "./address.ts";
import { byId, html } from "./dom.ts";
import type { Bug } from "./engine-client.ts";

type Scenarios = Readonly<Record<string, { readonly why?: readonly string[] }>>;
const SCENARIOS: Scenarios = JSON.parse(byId("scenarios").textContent ?? "{}");

/** The scenarios of the menu. The others are regressions, and can be opened as files. */
const TITLES: Readonly<Record<string, string>> = {
  "stale-leader-cannot-commit": "The leader is cut off",
  "partition-then-conflicting-tail": "Two logs disagree after a partition",
  "duplicate-after-unknown-outcome": "A client retries an append",
  "power-loss-of-the-whole-house": "All nodes lose power",
  "torn-tail-after-power-loss": "Power fails during a write",
  "vote-forgotten-by-power-loss": "Power fails during a vote",
  "one-way-link-keeps-cluster-serving": "A link works one way only",
  "full-leader-hands-over": "The leader's disk fills up",
  "hung-disk-deposes-its-leader": "The leader's disk hangs",
  "rotten-bodies-are-filled-by-peers": "Corrupt records are repaired",
};

const OPEN_FILE = "open";
const FROM_SEED = "seed";

/** Calls `choose` with what was chosen. `askSeed` shows the field for a seed. */
export function fillSources(choose: (source: RunSource) => void, askSeed: () => void): void {
  const menu = byId<HTMLSelectElement>("source");
  const file = byId<HTMLInputElement>("file");
  menu.append(
    group("Play with", [
      ["3", "three nodes"],
      ["5", "five nodes and a spare"],
    ]),
    group("Scenarios", Object.entries(TITLES)),
    group("Watch", [
      [FROM_SEED, "a run drawn from a seed"],
      [OPEN_FILE, "a plan or recordings from files"],
    ]),
  );
  menu.addEventListener("change", () => {
    const { value } = menu;
    if (value === OPEN_FILE) file.click();
    else if (value === FROM_SEED) askSeed();
    else if (SCENARIOS[value] !== undefined)
      choose({ kind: "plan", text: JSON.stringify(SCENARIOS[value]) });
    else choose({ kind: "playground", seed: "1", nodes: Number(value) });
  });
  file.addEventListener("change", () => {
    void readFiles([...(file.files ?? [])]).then(choose);
  });
}

/** One plan, or the recordings of one or more nodes. */
async function readFiles(files: readonly File[]): Promise<RunSource> {
  const [first] = files;
  if (first?.name.endsWith(".json")) return { kind: "plan", text: await first.text() };
  const read = async (file: File) => ({
    name: file.name,
    bytes: new Uint8Array(await file.arrayBuffer()),
  });
  return { kind: "recordings", files: await Promise.all(files.map(read)) };
}

function group(label: string, options: readonly (readonly [string, string])[]): HTMLElement {
  const items = options.map(([value, text]) => html("option", { value }, text));
  return html("optgroup", { label }, ...items);
}

export function fillBugs(bugs: readonly Bug[], choose: (bug: string | null) => void): void {
  const menu = byId<HTMLSelectElement>("bug");
  menu.append(
    html("option", { value: "" }, "no bug"),
    ...bugs.map(({ name }) => html("option", { value: name }, name.replaceAll("-", " "))),
  );
  menu.addEventListener("change", () => choose(menu.value === "" ? null : menu.value));
}

/** Makes the menus and the text below them agree with what is shown. */
export function describePage({ source, bug }: PageState, bugs: readonly Bug[]): void {
  const menu = byId<HTMLSelectElement>("source");
  const seed = byId<HTMLInputElement>("seed");
  for (const id of ["commands", "bug-field"]) byId(id).hidden = source.kind === "recordings";
  byId("seed-field").hidden = source.kind !== "seed";
  if (source.kind === "seed") seed.value = source.seed;
  menu.value = source.kind === "playground" ? String(source.nodes) : nameOf(source);
  byId<HTMLSelectElement>("bug").value = bug ?? "";
  const broken = bugs.find(({ name }) => name === bug);
  byId("breaks").textContent = broken === undefined ? "" : `The bug: ${broken.breaks}`;
  byId("show-bug").hidden = broken === undefined;
  byId("why").textContent = whyOf(source);
}

function nameOf(source: Exclude<RunSource, { kind: "playground" }>): string {
  if (source.kind === "seed") return FROM_SEED;
  if (source.kind === "recordings") return OPEN_FILE;
  const { seed } = JSON.parse(source.text) as { seed?: string };
  return Object.keys(TITLES).find((name) => name === seed) ?? OPEN_FILE;
}

function whyOf(source: RunSource): string {
  if (source.kind === "playground")
    return "Pick a node, and do to it what real life does to servers. Clients go on appending records.";
  if (source.kind === "seed")
    return "Everything in this run was drawn from its seed: the cluster, its clients, and all faults.";
  if (source.kind === "recordings")
    return source.files.length > 0
      ? "These nodes ran on real machines. Here they are replayed from their recordings."
      : "This run was saved with the page. It can be watched, and not changed.";
  const { why = [] } = JSON.parse(source.text) as { why?: readonly string[] };
  return why.join(" ");
}
