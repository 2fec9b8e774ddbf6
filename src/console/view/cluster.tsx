// The screen of the cluster: members, topics, groups, open transactions and limits.

import type { VNode } from "preact";
import { useState } from "preact/hooks";

import { call, usePolled } from "./calls.ts";
import { WaitingLetters } from "./dead-letters.tsx";
import type { GroupRow, MemberRow, SizedTopicRow } from "./model.ts";
import { Plot } from "./plot.tsx";
import { Transactions } from "./transactions.tsx";
import { type Fields, Form, Link, numberOf, Problem, Search, Size, Table } from "./widgets.tsx";

/** From this share on, a limit is shown in red, as by `cairn status`. */
const NEARLY_FULL = 0.8;

export function Cluster(): VNode {
  const [members, problem] = usePolled("members", {});
  const [throughput] = usePolled("throughput", {});
  const [open, openProblem] = usePolled("transactions", {});
  return (
    <div class="columns">
      <section>
        <h2>Members</h2>
        <Problem text={problem} />
        <Table<MemberRow>
          rows={members ?? undefined}
          columns={{
            Name: ({ name }) => name,
            Role: ({ role }) => role,
            Health: ({ trouble }) => (
              <span class={trouble === "" ? "good" : "bad wrap"}>{trouble || "healthy"}</span>
            ),
            Size: ({ storeBytes }) => <Size bytes={storeBytes} />,
            ...(members?.some(({ freeBytes }) => freeBytes !== null) && {
              Free: ({ freeBytes }) => <Size bytes={freeBytes} />,
            }),
            ...(members?.some(({ version }) => version) && {
              Version: ({ version = "" }) => version,
            }),
            Address: ({ address }) => address,
            ...(members?.some(({ kafkaListeners }) => kafkaListeners) && {
              "Kafka clients": ({ kafkaListeners = "" }) => (
                <span class="wrap">{kafkaListeners.replaceAll(",", ", ")}</span>
              ),
            }),
          }}
        />
        <Findings />
        <p>
          <a href="#/access">Users and rules</a>
        </p>
      </section>
      <Plot label="Offsets per second" series={throughput ?? []} />
      <div class="stack">
        <WaitingLetters />
        <Topics />
      </div>
      <div class="stack">
        <Groups />
        <Transactions open={open} problem={openProblem} />
        <Limits />
      </div>
    </div>
  );
}

/** The findings of `cairn doctor`. Each opens to show its remedy. */
function Findings(): VNode {
  const [findings] = usePolled("findings", {});
  return (
    <div>
      {findings?.map(({ level, what, remedy }) => (
        <details key={what} class={`finding ${level}`}>
          <summary>
            <strong>{level === "fault" ? "Fault" : "Warning"}:</strong> {what}
          </summary>
          <p>Remedy: {remedy}.</p>
        </details>
      ))}
    </div>
  );
}

function Topics(): VNode {
  const [search, setSearch] = useState("");
  const [topics, problem] = usePolled("topics", { search });
  const create = async (field: Fields): Promise<string> => {
    await call("createTopic", { name: field("name"), partitions: numberOf(field("partitions")) });
    return "Created.";
  };
  return (
    <section>
      <h2>Topics</h2>
      <Search label="Search topics" text={search} onSearch={setSearch} />
      <Problem text={problem} />
      <Table<SizedTopicRow>
        rows={topics?.rows}
        total={topics?.total}
        columns={{
          Name: ({ name }) => <Link to="topics" name={name} />,
          Partitions: ({ partitions }) => partitions,
          Offsets: ({ records, isUnfinished }) => (isUnfinished ? "restore unfinished" : records),
          Size: ({ recordBytes }) => <Size bytes={recordBytes} />,
          "On disk": ({ sizeBytes }) => <Size bytes={sizeBytes} />,
          ...(topics?.rows.some(({ offloadSizes }) => offloadSizes !== null) && {
            Offloaded: ({ offloadSizes }) => <Size bytes={offloadSizes?.offloadedBytes ?? null} />,
            Waiting: ({ offloadSizes }) => <Size bytes={offloadSizes?.waitingBytes ?? null} />,
          }),
          "Per second": ({ recordsPerSecond }) => recordsPerSecond,
        }}
      />
      <p class="dim">Offsets also count transaction markers, and aborted or compacted records.</p>
      <Form action="Create topic" submit={create}>
        <label>
          Name <input name="name" required />
        </label>
        <label>
          Partitions <input name="partitions" type="number" min={1} placeholder="default" />
        </label>
      </Form>
    </section>
  );
}

function Groups(): VNode {
  const [search, setSearch] = useState("");
  const [groups, problem] = usePolled("groups", { search });
  return (
    <section>
      <h2>Groups</h2>
      <Search label="Search groups" text={search} onSearch={setSearch} />
      <Problem text={problem} />
      <Table<GroupRow>
        rows={groups?.rows}
        total={groups?.total}
        columns={{
          Name: ({ name }) => <Link to="groups" name={name} />,
          Members: ({ members }) => members,
          "Lag in offsets": ({ lag }) => lag,
          ...(groups?.rows.some(({ retries }) => retries) && {
            "Waiting retries": ({ retries = 0 }) => retries,
          }),
        }}
      />
    </section>
  );
}

function amountOf(limit: string, amount: number): VNode | number {
  return limit.endsWith("-bytes") ? <Size bytes={amount} /> : amount;
}

function Limits(): VNode {
  const [limits] = usePolled("limits", {});
  return (
    <section>
      <h2>Limits</h2>
      <Table
        rows={limits ?? undefined}
        columns={{
          Limit: ({ name, inUse, max }) => (
            <span class={inUse >= NEARLY_FULL * max ? "bad" : ""}>{name}</span>
          ),
          "In use": ({ name, inUse }) => amountOf(name, inUse),
          Idle: ({ name, size, inUse }) => amountOf(name, size - inUse),
          Maximum: ({ name, max }) => amountOf(name, max),
        }}
      />
    </section>
  );
}
