// Dead letters: where they wait, their replay, and the buttons of a single one.

import type { VNode } from "preact";

import { call } from "./calls.ts";
import type { KnownLetter, Replayed, ReplayRequest } from "./model.ts";
import { usePolled } from "./polling.tsx";
import { ask, asWarnings } from "./text.tsx";
import { Action, counted, Form, type FormFields, Link, numberOf, Table } from "./widgets.tsx";

export function WaitingLetters(): VNode | null {
  const [letters, notice] = usePolled("deadLetters", {});
  if (!letters?.total) return null;
  return (
    <section>
      <h2 class="bad">Dead letters</h2>
      {notice}
      <Table
        rows={letters.rows}
        total={letters.total}
        columns={{
          Topic: ({ topic }) => <Link to="topics" name={topic} />,
          Waiting: ({ waiting }) => waiting,
        }}
      />
    </section>
  );
}

/** `origin` is the topic that the letter names. It may be forged, so the operator confirms it. */
export function LetterActions({
  letter,
  origin,
  isSettled,
}: {
  letter: KnownLetter;
  origin: string | null;
  isSettled: boolean;
}): VNode {
  const request = { ...letter, allowTopics: origin === null ? [] : [origin] };
  const settle =
    (name: "retryLetter" | "discardLetter", question: string, done: string) => async () => {
      if (!ask(question)) return "";
      return (await call(name, request)).isChanged ? done : "It was replayed or discarded before.";
    };
  const retry = settle(
    "retryLetter",
    `Return this record of ${origin ?? "its topic"} to the group that failed at it?`,
    "Replayed.",
  );
  const discard = settle(
    "discardLetter",
    "Discard this letter? It stays here, but cannot be replayed.",
    "Discarded.",
  );
  return (
    <>
      <Action label="Retry" isDisabled={isSettled} work={retry} />
      <Action label="Discard" isDestructive isDisabled={isSettled} work={discard} />
    </>
  );
}

/** A dry run first shows what would happen. */
export function Replay({ topic }: { topic: string }): VNode {
  const replay = async (field: FormFields): Promise<string> => {
    const request = {
      topic,
      to: field("to").trim(),
      group: field("group").trim(),
      allGroups: field("all") !== "",
      skipRefused: field("skip") !== "",
      limit: numberOf(field("limit")),
    };
    const { id, before, warnings, ...plan } = await call("planReplay", request);
    const [planned, allowTopics] = [stepsOf(plan), Object.keys(plan.replayed)];
    if (stepsOf({ ...plan, left: 0 }).length === 0) return describeNothing(request, plan.left ?? 0);
    if (!ask(...asWarnings(warnings), `Replay the dead letters of ${topic}?`, planned)) return "";
    const done = await call("replay", { ...request, id, before, allowTopics });
    if (stepsOf({ ...done, left: 0 }).length === 0) return "Another replay was faster.";
    return `Replayed: ${stepsOf(done).join(", ")}.`;
  };
  return (
    <section>
      <h2>Dead letters</h2>
      <p class="dim">
        A replay returns each waiting letter once to the group that failed at it. The letters also
        stay here. Set a limit to try a few first.
      </p>
      <Form action="Replay" submit={replay}>
        <label>
          Target topic <input name="to" placeholder="the group that failed" />
        </label>
        <label>
          Only letters of the group <input name="group" placeholder="all groups" />
        </label>
        <label>
          Limit <input name="limit" type="number" min={1} placeholder="all" />
        </label>
        <label class="check">
          <input type="checkbox" name="all" /> Append to the source, for every reader
        </label>
        <label class="check">
          <input type="checkbox" name="skip" /> Skip letters that are refused
        </label>
      </Form>
    </section>
  );
}

function describeNothing({ group, to }: ReplayRequest, left: number): string {
  if (group !== "") return `The group ${group} has no waiting letters here.`;
  return left === 0
    ? "There are no new dead letters."
    : `None of the waiting letters belongs in ${to}.`;
}

function stepsOf({ replayed, duplicates, refused, left }: Replayed): readonly string[] {
  return [
    ...Object.entries(replayed).map(([topic, count]) => `${counted(count, "letter")} to ${topic}`),
    ...(duplicates > 0 ? [`${counted(duplicates, "duplicate")} skipped`] : []),
    ...(refused > 0 ? [`${counted(refused, "refused letter")} skipped for good`] : []),
    ...(left ? [`${counted(left, "letter")} left waiting`] : []),
  ];
}
