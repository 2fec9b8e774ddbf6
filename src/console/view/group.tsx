// The screen of a group: its lag, members and offsets, and the means to reset or delete it.

import type { VNode } from "preact";

import { call } from "./calls.ts";
import { requireTime, timeText } from "./links.ts";
import type { GroupDetails, StallRow } from "./model.ts";
import { Plot } from "./plot.tsx";
import { usePolled } from "./polling.tsx";
import { ask, asWarnings, Text } from "./text.tsx";
import { Action, Form, type FormFields, Link, Name, numberOf, Offset, Table } from "./widgets.tsx";

type Member = GroupDetails["members"][number];

export function Stall({ stall }: { stall: StallRow }): VNode {
  const { topic, partition, sinceMs, isStuck, why } = stall;
  const since = timeText(sinceMs).replace(/\.\d+$/, "");
  return (
    <span class={isStuck ? "stall bad wrap" : "stall dim wrap"}>
      <strong>{isStuck ? "Stuck" : "Resting"}:</strong>{" "}
      <Text text={`no progress in ${topic}/${partition} since ${since}; ${why}`} />
    </span>
  );
}

export function Group({ name }: { name: string }): VNode {
  const [group, notice] = usePolled("group", { name });
  const remove = async (): Promise<string> => {
    const effects = asWarnings(await call("effectsOfDeletion", { kind: "group", name }));
    if (!ask(...effects, `Delete the group ${name} and its offsets?`)) return "";
    await call("deleteGroup", { name });
    location.hash = "#/";
    return "";
  };
  if (group === null)
    return (
      <>
        {notice}
        <p class="dim loading">Loading…</p>
      </>
    );
  return (
    <>
      {notice}
      {group.stall !== null && (
        <section>
          <Stall stall={group.stall} />
        </section>
      )}
      <div class="columns">
        <Plot label="Lag in offsets" series={group.lag} />
        <section>
          <h2>Members</h2>
          <Table
            rows={group.members}
            columns={{
              Member: ({ id, instance }) => <Name text={instance || id} />,
              Topics: ({ topics }) => <Name text={topics.join(", ")} />,
              ...(group.members.some(({ worker }) => worker) && {
                State: ({ worker }: Member) => worker?.state,
              }),
              ...(group.members.some(({ worker }) => worker?.error) && {
                "Last error": ({ worker }: Member) => <Name text={worker?.error ?? ""} />,
              }),
            }}
          />
        </section>
      </div>
      <section>
        <h2>Partitions</h2>
        <Table
          rows={group.positions.rows}
          total={group.positions.total}
          columns={{
            Topic: ({ topic }) => <Link to="topics" name={topic} />,
            Partition: ({ partition }) => partition,
            "Next offset": ({ topic, partition, offset }) =>
              offset !== null && <Offset topic={topic} partition={partition} offset={offset} />,
            Lag: ({ lag }) => lag,
            Member: ({ member }) => (
              <Name
                text={group.members.find(({ id }) => id === member)?.instance || (member ?? "")}
              />
            ),
          }}
        />
      </section>
      <section>
        <header>
          <h2>Reset</h2>
          <Action label="Delete group" isDestructive work={remove} />
        </header>
        {group.members.length > 0 && (
          <p class="dim">Stop the members of the group before you reset or delete it.</p>
        )}
        <Reset name={name} topics={group.topics} />
      </section>
    </>
  );
}

function Reset({ name, topics }: { name: string; topics: readonly string[] }): VNode {
  const reset = async (field: FormFields): Promise<string> => {
    const [topic, partition] = [field("topic"), numberOf(field("partition"))];
    const typed = field("to").trim();
    const isPlain = /^(begin|end|earliest|latest|\d+)$/.test(typed);
    const time = isPlain ? null : requireTime(typed, "begin, end, an offset");
    const { warnings, ...plan } = await call("planReset", {
      name,
      topic,
      partition,
      to: time?.toISOString() ?? typed,
    });
    const where = partition === undefined ? "all partitions" : `partition ${partition}`;
    const place = time === null ? typed.replace(/^\d/, "offset $&") : describeTime(time, typed);
    if (
      !ask(
        ...asWarnings(warnings),
        `Reset ${name} in ${where} of ${topic} to ${place}?`,
        `This ${plan.effect}.`,
      )
    )
      return "";
    return ["Reset.", ...asWarnings(await call("resetGroup", plan))].join(" ");
  };
  return (
    <Form action="Reset group" submit={reset}>
      <label>
        Topic{" "}
        <select name="topic" required>
          {topics.map((topic) => (
            <option key={topic}>{topic}</option>
          ))}
        </select>
      </label>
      <label>
        Partition <input name="partition" type="number" min={0} placeholder="all" />
      </label>
      <label class="wide">
        New position{" "}
        <input name="to" placeholder="begin, end, an offset, 2026-01-31 12:00 or 10m" required />
      </label>
    </Form>
  );
}

/** Formats a time in the zone that was typed, or else in the browser's. */
function describeTime(time: Date, typed: string): string {
  if (/(Z|[+-]\d\d:\d\d)$/.test(typed)) return typed;
  const { timeZone } = Intl.DateTimeFormat().resolvedOptions();
  return `${timeText(time.getTime()).replace(/\.\d+$/, "")} (${timeZone})`;
}
