// The screen of the cluster: members, topics, groups, open transactions and limits.

import type { VNode } from "preact";
import { useState } from "preact/hooks";

import { callOnce } from "./calls.ts";
import { WaitingLetters } from "./dead-letters.tsx";
import { Stall } from "./group.tsx";
import type { ClusterDetails, GroupRow, MemberRow, SizedTopicRow } from "./model.ts";
import { Plot } from "./plot.tsx";
import { usePolled } from "./polling.tsx";
import { Text } from "./text.tsx";
import { Transactions } from "./transactions.tsx";
import {
  Form,
  type FormFields,
  Link,
  Name,
  numberOf,
  Problem,
  Search,
  Size,
  Table,
} from "./widgets.tsx";

/** From this share on, a limit is shown in red, as by `cairn status`. */
const NEARLY_FULL = 0.8;

export function Cluster(): VNode {
  // One call for all three, because calls that hang in an outage take most of a browser's connections.
  const [cluster, notice] = usePolled("cluster", {});
  const { members, findings = [], limits } = cluster ?? {};
  const [throughput, plotNotice] = usePolled("throughput", {});
  const [open, openNotice] = usePolled("transactions", {});
  return (
    <div class="columns">
      <section class="across">
        <h2>Members</h2>
        {notice}
        <Table<MemberRow>
          rows={members}
          columns={{
            Name: ({ name }) => <Name text={name} />,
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
            Address: ({ address }) => <Name text={address} />,
            ...(members?.some(({ kafkaListeners }) => kafkaListeners) && {
              "Kafka clients": ({ kafkaListeners = "" }) => (
                <Name text={kafkaListeners.replaceAll(",", ", ")} />
              ),
            }),
          }}
        />
        <Findings findings={findings} />
        <p>
          <a href="#/access">Users and rules</a>
        </p>
      </section>
      <div class="stack">
        <WaitingLetters />
        <Topics />
        <Plot label="Offsets per second" series={throughput ?? []} notice={plotNotice} />
      </div>
      <div class="stack">
        <Groups />
        <Transactions open={open} notice={openNotice} />
        <Limits limits={limits} notice={notice} />
      </div>
    </div>
  );
}

/** The problems of the members, and the findings of `cairn doctor`. Each opens to show its remedy. */
function Findings({ findings }: Pick<ClusterDetails, "findings">): VNode {
  return (
    <div>
      {findings.map(({ level, what, remedy }) => (
        <details key={what} class={`finding ${level}`}>
          <summary>
            <strong>{level === "fault" ? "Fault" : "Warning"}:</strong> <Text text={what} />
          </summary>
          <p>
            Remedy: <Text text={remedy} />.
          </p>
        </details>
      ))}
    </div>
  );
}

function Topics(): VNode {
  const [search, setSearch] = useState("");
  const [topics, notice] = usePolled("topics", { search });
  const create = async (field: FormFields): Promise<string> => {
    await callOnce("createTopic", {
      name: field("name"),
      partitions: numberOf(field("partitions")),
    });
    return "Created.";
  };
  return (
    <section>
      <h2>Topics</h2>
      <Search label="Search topics" text={search} onSearch={setSearch} />
      {notice}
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
  const [groups, notice] = usePolled("groups", { search });
  return (
    <section>
      <h2>Groups</h2>
      <Search label="Search groups" text={search} onSearch={setSearch} />
      {notice}
      <Table<GroupRow>
        rows={groups?.rows}
        total={groups?.total}
        columns={{
          Name: ({ name, stall }) => (
            <div>
              <Link to="groups" name={name} />
              {stall !== undefined && <Stall stall={stall} />}
            </div>
          ),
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

function Limits({
  limits,
  notice,
}: {
  limits: ClusterDetails["limits"] | undefined;
  notice: VNode;
}): VNode {
  return (
    <section>
      <h2>Limits</h2>
      {notice}
      <Problem text={limits === null ? "No member answers." : ""} />
      <Table
        rows={limits ?? undefined}
        columns={{
          Limit: ({ name, inUse, max }) => (
            <span class={inUse >= NEARLY_FULL * max ? "bad wrap" : "wrap"}>{name}</span>
          ),
          "In use": ({ name, inUse }) => amountOf(name, inUse),
          Idle: ({ name, size, inUse }) => amountOf(name, size - inUse),
          Maximum: ({ name, max }) => amountOf(name, max),
        }}
      />
    </section>
  );
}
