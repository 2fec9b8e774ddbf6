// The menus at the top: what to run, and with which bug.

import { DEFAULT_PROFILE } from "../../../plan/profiles.ts";
import type { PageState } from "../address.ts";
import type { RunSource } from "../engine.ts";
import type { RunTimeline } from "../timeline.ts";
import { byId, html, write } from "./dom.ts";
import { BUGS } from "./engine-client.ts";
import { COMMAND } from "./keeping.ts";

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
/** Stands for whatever is shown and has no item of its own. */
const OTHER = html("option", { value: "other", hidden: true });

/** Calls `choose` with what was chosen. `askSeed` shows the field for a seed. */
export function fillSources(choose: (source: RunSource) => void, askSeed: () => void): void {
  const menu = byId<HTMLSelectElement>("source");
  const file = byId<HTMLInputElement>("file");
  menu.append(
    OTHER,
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
    if (value === OPEN_FILE) {
      // The user may cancel, or choose the same file again.
      [menu.value, file.value] = [menu.dataset["shown"] ?? "", ""];
      file.click();
    } else if (value === FROM_SEED) askSeed();
    else if (SCENARIOS[value] !== undefined)
      choose({ kind: "plan", text: JSON.stringify(SCENARIOS[value]) });
    else choose({ kind: "playground", seed: "1", nodes: Number(value) });
  });
  file.addEventListener("change", () => {
    const files = [...(file.files ?? [])];
    if (files.length > 0) void readFiles(files).then(choose);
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

export function fillBugs(choose: (bug: string | null) => void): void {
  const menu = byId<HTMLSelectElement>("bug");
  menu.append(
    html("option", { value: "" }, "no bug"),
    ...BUGS.map(({ name }) => html("option", { value: name }, name.replaceAll("-", " "))),
  );
  menu.addEventListener("change", () => choose(menu.value === "" ? null : menu.value));
}

/** Makes the menus and the text below them agree with what is shown. */
export function describePage(state: PageState, timeline: RunTimeline): void {
  const { source, bug } = state;
  const menu = byId<HTMLSelectElement>("source");
  const isRecorded = source.kind === "recordings";
  for (const id of ["commands", "bug-field", "link", "about"]) byId(id).hidden = isRecorded;
  byId("save").hidden = isRecorded && timeline.saved === undefined;
  // Only Cairn's own messages have these kinds.
  byId("messages").hidden = timeline.logs.size === 0;
  byId("seed-field").hidden = source.kind !== "seed";
  if (source.kind === "seed") byId<HTMLInputElement>("seed").value = source.seed;
  write(
    OTHER,
    source.kind === "playground" ? `${source.nodes} voters` : isRecorded ? "a recording" : "a plan",
  );
  menu.value = findItem(source) ?? OTHER.value;
  menu.dataset["shown"] = menu.value;
  byId<HTMLSelectElement>("bug").value = bug ?? "";
  const name = isRecorded ? timeline.saved?.bug : bug;
  const breaks = BUGS.find((known) => known.name === name)?.breaks ?? "";
  write(byId("breaks"), name == null ? "" : `The bug ${name} is in the code. ${breaks}`);
  byId("show-bug").hidden = isRecorded || bug === null;
  byId("why").replaceChildren(...describeSource(state, timeline));
  byId("next-seed").hidden = source.kind !== "seed";
  byId("notice").replaceChildren(...describeOmission(source, timeline));
}

function findItem(source: RunSource): string | undefined {
  if (source.kind === "seed") return FROM_SEED;
  if (source.kind === "playground") return ["3", "5"].find((item) => item === `${source.nodes}`);
  if (source.kind === "recordings") return undefined;
  const text = JSON.stringify(JSON.parse(source.text));
  return Object.keys(TITLES).find((name) => JSON.stringify(SCENARIOS[name]) === text);
}

function describeSource(
  { source, actions, bug }: PageState,
  timeline: RunTimeline,
): (Node | string)[] {
  if (source.kind === "playground")
    return [
      "Pick a node, and do to it what real life does to servers. Clients go on appending records.",
    ];
  if (source.kind === "recordings")
    return source.files.length > 0
      ? ["These nodes ran on real machines. Here they are replayed from their recordings."]
      : ["A recording of a run in Cairn's simulator. It can be watched, and not changed."];
  const isChanged = actions.length > 0 || bug !== null;
  if (source.kind === "plan") {
    const { why = [] } = JSON.parse(source.text) as { why?: readonly string[] };
    return [why.join(" "), actions.length > 0 ? " Your actions have changed this plan." : ""];
  }
  const drawn = "The cluster, its clients and its faults were drawn from the seed.";
  if (isChanged) return [drawn, " You have changed the run since."];
  if (timeline.omitted !== undefined) return [drawn];
  const command = html("code", {}, `${COMMAND} ${formatFlags(source)} --verbose`);
  return [drawn, " ", command, ` has the same run: ${timeline.ending?.note}.`];
}

function describeOmission(source: RunSource, { omitted }: RunTimeline): (Node | string)[] {
  if (omitted === undefined) return [];
  return [
    html("strong", {}, "This is not the run that the command has."),
    ` A browser runs this plan without ${omitted}. For a page of the real run: `,
    html("code", {}, `${COMMAND} ${formatFlags(source)} --page run.html`),
  ];
}

function formatFlags(source: RunSource): string {
  if (source.kind !== "seed") return "--plan FILE";
  return `--seed ${source.seed}${source.profile === DEFAULT_PROFILE ? "" : ` --profile ${source.profile}`}`;
}
