// The screens of the console: the cluster, one topic, and one group.

import { render, type VNode } from "preact";
import { useState } from "preact/hooks";

import { call, takeToken, usePolled } from "./calls.ts";
import { Records } from "./records.tsx";
import { Form, Link, Plot, Problem, Search, Size, Table } from "./widgets.tsx";

function Cluster(): VNode {
  const [members, problem] = usePolled("members", {});
  const [throughput] = usePolled("throughput", {});
  return (
    <div class="columns">
      <section>
        <h2>Members</h2>
        <Problem text={problem} />
        <Table
          rows={members ?? undefined}
          columns={{
            Name: ({ name }) => name,
            Role: ({ role }) => role,
            Health: ({ trouble }) => (
              <span class={trouble === "" ? "good" : "bad"}>{trouble || "healthy"}</span>
            ),
            Size: ({ storeBytes }) => <Size bytes={storeBytes} />,
            Address: ({ address }) => address,
          }}
        />
      </section>
      <Plot label="Records per second" series={throughput ?? []} />
      <Topics />
      <Groups />
    </div>
  );
}

function Topics(): VNode {
  const [search, setSearch] = useState("");
  const [topics, problem] = usePolled("topics", { search });
  const create = async (field: (name: string) => string): Promise<string> => {
    await call("createTopic", { name: field("name"), partitions: Number(field("partitions")) });
    return "Created.";
  };
  return (
    <section>
      <h2>Topics</h2>
      <Search label="Search topics" onSearch={setSearch} />
      <Problem text={problem} />
      <Table
        rows={topics?.rows}
        total={topics?.total}
        columns={{
          Name: ({ name }) => <Link to="topics" name={name} />,
          Partitions: ({ partitions }) => partitions,
          Records: ({ records }) => records,
          Size: ({ sizeBytes }) => <Size bytes={sizeBytes} />,
          "Per second": ({ recordsPerSecond }) => recordsPerSecond,
        }}
      />
      <Form action="Create topic" submit={create}>
        <label>
          Name <input name="name" required />
        </label>
        <label>
          Partitions <input name="partitions" type="number" min={1} defaultValue="1" required />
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
      <Search label="Search groups" onSearch={setSearch} />
      <Problem text={problem} />
      <Table
        rows={groups?.rows}
        total={groups?.total}
        columns={{
          Name: ({ name }) => <Link to="groups" name={name} />,
          Members: ({ members }) => members,
          Lag: ({ lag }) => lag,
        }}
      />
    </section>
  );
}

function Topic({ name }: { name: string }): VNode {
  const [topic, problem] = usePolled("topic", { name });
  const append = async (field: (name: string) => string): Promise<string> => {
    await call("append", { topic: name, key: field("key"), value: field("value") });
    return "Appended.";
  };
  return (
    <>
      <Problem text={problem} />
      <Records topic={name} />
      <section>
        <Form action="Append record" submit={append}>
          <label>
            Key <input name="key" />
          </label>
          <label class="wide">
            Value <input name="value" required />
          </label>
        </Form>
      </section>
      <div class="columns">
        <section>
          <h2>Partitions</h2>
          <Table
            rows={topic?.partitions}
            columns={{
              Partition: (_, nth) => String(nth),
              "Start offset": ({ startOffset }) => startOffset,
              "End offset": ({ endOffset }) => endOffset,
              Size: (_, nth) => <Size bytes={topic?.sizes[nth] ?? null} />,
            }}
          />
        </section>
        <section>
          <h2>Settings</h2>
          <Table
            rows={Object.entries(topic?.settings ?? {})}
            columns={{
              Setting: ([key]) => key,
              Value: ([, value]) => (value === null ? "not set" : JSON.stringify(value)),
            }}
          />
        </section>
      </div>
    </>
  );
}

function Group({ name }: { name: string }): VNode {
  const [group, problem] = usePolled("group", { name });
  const reset = async (field: (name: string) => string): Promise<string> => {
    const [topic, to] = [field("topic"), field("to") as "earliest" | "latest"];
    const effect = to === "earliest" ? "process all records again" : "skip all waiting records";
    if (!confirm(`${name} will ${effect} in ${topic}.`)) return "";
    await call("resetGroup", { name, topic, to });
    return "Reset.";
  };
  return (
    <>
      <Problem text={problem} />
      <div class="columns">
        <Plot label="Lag" series={group?.lag ?? []} />
        <section>
          <h2>Members</h2>
          <Table
            rows={group?.members}
            columns={{ Id: ({ id }) => id, Topics: ({ topics }) => topics.join(", ") }}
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
            Committed: ({ offset }) => offset,
            Lag: ({ lag }) => lag,
            Member: ({ member }) => member,
          }}
        />
        <Form action="Reset group" submit={reset}>
          <label>
            Topic{" "}
            <select name="topic" required>
              {group?.topics.map((topic) => (
                <option key={topic}>{topic}</option>
              ))}
            </select>
          </label>
          <label>
            To{" "}
            <select name="to">
              <option>earliest</option>
              <option>latest</option>
            </select>
          </label>
        </Form>
      </section>
    </>
  );
}

function show(): void {
  takeToken();
  const [, kind, name = ""] = location.hash.split("/").map(decodeURIComponent);
  const Screen = name === "" ? Cluster : kind === "groups" ? Group : Topic;
  const page = (
    <main key={location.hash}>
      <h1>
        <a href="#/">Cairn</a> {name !== "" && `/ ${kind} / ${name}`}
      </h1>
      <Screen name={name} />
    </main>
  );
  render(page, document.body);
}

addEventListener("hashchange", show);
show();
