// Replays the dead letters of a topic. A dry run first tells the user what would happen.

import type { VNode } from "preact";

import { call } from "./calls.ts";
import type { Replayed } from "./model.ts";
import { counted, type Fields, Form } from "./widgets.tsx";

export function Replay({ topic }: { topic: string }): VNode {
  const replay = async (field: Fields): Promise<string> => {
    const request = { topic, to: field("to").trim(), skipRefused: field("skip") !== "" };
    const planned = stepsOf(await call("replay", { ...request, dryRun: true }));
    if (planned.length === 0) return "There are no new dead letters.";
    if (!confirm(`Replay the dead letters of ${topic}?\n\n${planned.join("\n")}`)) return "";
    const done = stepsOf(await call("replay", { ...request, dryRun: false }));
    return done.length === 0 ? "Another replay was faster." : `Replayed: ${done.join(", ")}.`;
  };
  return (
    <section>
      <h2>Dead letters</h2>
      <p class="dim">
        A replay appends all letters that were not replayed before, each once. They also stay here.
      </p>
      <Form action="Replay" submit={replay}>
        <label>
          Target topic <input name="to" placeholder="where each came from" />
        </label>
        <label class="check">
          <input type="checkbox" name="skip" /> Skip letters that are refused
        </label>
      </Form>
    </section>
  );
}

function stepsOf({ replayed, duplicates, refused }: Replayed): readonly string[] {
  return [
    ...Object.entries(replayed).map(([topic, count]) => `${counted(count, "letter")} to ${topic}`),
    ...(duplicates > 0 ? [`${counted(duplicates, "duplicate")} skipped`] : []),
    ...(refused > 0 ? [`${counted(refused, "refused letter")} skipped for good`] : []),
  ];
}
