// The screen of the users and access rules in the log. `cairn access` changes them.

import type { VNode } from "preact";
import { useState } from "preact/hooks";

import { usePolled } from "./polling.tsx";
import { Name, Search, Table } from "./widgets.tsx";

const NOTES = {
  off: "The log has no users or rules until you run: cairn access enable",
  on: "Change them with cairn access. The policy file may allow more.",
  suspended:
    "Since a restore, only the denials count. Check these lists, then run: cairn access resume",
};

export function Access(): VNode {
  const [search, setSearch] = useState("");
  const [access, notice] = usePolled("access", { search });
  return (
    <>
      <Search label="Search users and rules" text={search} onSearch={setSearch} />
      {notice}
      <p class={access?.mode === "suspended" ? "bad" : "dim"}>{access && NOTES[access.mode]}</p>
      <div class="columns">
        <section>
          <h2>Users</h2>
          <Table
            rows={access?.users.rows}
            total={access?.users.total}
            columns={{
              Name: ({ name }) => <Name text={name} />,
              "Password in": ({ place }) => place,
            }}
          />
        </section>
        <section>
          <h2>Rules</h2>
          <Table
            rows={access?.rules.rows}
            total={access?.rules.total}
            columns={{
              Subject: ({ subject }) => <Name text={subject} />,
              Effect: ({ permission }) => (
                <span class={permission === "deny" ? "bad" : "good"}>{permission}</span>
              ),
              Operation: ({ operation }) => operation,
              Resource: ({ object }) => <Name text={object} />,
              Host: ({ host }) => <Name text={host} />,
            }}
          />
        </section>
      </div>
    </>
  );
}
