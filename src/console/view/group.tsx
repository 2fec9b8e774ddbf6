// The screen of a group: its lag, members and offsets, and the means to reset or delete it.

import type { VNode } from "preact";

import { call, usePolled } from "./calls.ts";
import { absolute } from "./links.ts";
import { Plot } from "./plot.tsx";
import {
  Action,
  type Fields,
  Form,
  Link,
  numberOf,
  Offset,
  Problem,
  Table,
  warningsText,
} from "./widgets.tsx";

export function Group({ name }: { name: string }): VNode {
  const [group, problem] = usePolled("group", { name });
  const remove = async (): Promise<string> => {
    const effects = warningsText(await call("effectsOfDeletion", { kind: "group", name }));
    if (!confirm(`${effects}Delete the group ${name} and its offsets?`)) return "";
    await call("deleteGroup", { name });
    location.hash = "#/";
    return "";
  };
  return (
    <>
      <Problem text={problem} />
      <div class="columns">
        <Plot label="Lag in offsets" series={group?.lag ?? []} />
        <section>
          <h2>Members</h2>
          <Table
            rows={group?.members}
            columns={{
              Member: ({ id, instance }) => instance || id,
              Topics: ({ topics }) => topics.join(", "),
            }}
          />
        </section>
      </div>
      <section>
        <h2>Partitions</h2>
        <Table
          rows={group?.positions.rows}
          total={group?.positions.total}
          columns={{
            Topic: ({ topic }) => <Link to="topics" name={topic} />,
            Partition: ({ partition }) => partition,
            "Next offset": ({ topic, partition, offset }) =>
              offset !== null && <Offset topic={topic} partition={partition} offset={offset} />,
            Lag: ({ lag }) => lag,
            Member: ({ member }) =>
              group?.members.find(({ id }) => id === member)?.instance || member,
          }}
        />
      </section>
      <section>
        <header>
          <h2>Reset</h2>
          <Action label="Delete group" isDestructive work={remove} />
        </header>
        {group !== null && group.members.length > 0 && (
          <p class="dim">Stop the members of the group before you reset or delete it.</p>
        )}
        <Reset name={name} topics={group?.topics ?? []} />
      </section>
    </>
  );
}

function Reset({ name, topics }: { name: string; topics: readonly string[] }): VNode {
  const reset = async (field: Fields): Promise<string> => {
    const [topic, partition] = [field("topic"), numberOf(field("partition"))];
    const to = absolute(field("to").trim());
    const where = partition === undefined ? "all partitions" : `partition ${partition}`;
    const effect = "It skips the records before that place, and processes all from there on.";
    if (!confirm(`Reset ${name} in ${where} of ${topic} to ${to}?\n\n${effect}`)) return "";
    const effects = await call("resetGroup", { name, topic, partition, to });
    return `Reset. ${warningsText(effects)}`.trim();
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
