// The open transactions, and the partitions whose readers wait for them.

import type { VNode } from "preact";

import { call } from "./calls.ts";
import type { Listing, TransactionRow } from "./model.ts";
import { Action, Link, Problem, Table } from "./widgets.tsx";

interface Props {
  readonly open: Listing<TransactionRow> | null;
  readonly problem: string;
}

export function Transactions({ open, problem }: Props): VNode {
  const seconds = (ms: number) => `${Math.max(0, Math.round(ms / 1000))} s`;
  const abort = (id: string) => async (): Promise<string> => {
    if (!confirm(`Abort the transaction ${id}? This discards its records.`)) return "";
    await call("abortTransaction", { id });
    return " Aborted.";
  };
  return (
    <section>
      <h2>Open transactions</h2>
      <Problem text={problem} />
      <Table
        rows={open?.rows}
        total={open?.total}
        columns={{
          Id: ({ id }) => <span class="wrap">{id}</span>,
          Age: ({ startedMs, timeoutMs }) =>
            `${seconds(Date.now() - startedMs)} of ${seconds(timeoutMs)}`,
          "Holds back": ({ partitions }) => <Held partitions={partitions} />,
          "": ({ id }) => <Action key={id} label="Abort" isDestructive work={abort(id)} />,
        }}
      />
    </section>
  );
}

function Held({ partitions: { rows, total } }: Pick<TransactionRow, "partitions">): VNode {
  return (
    <>
      {rows.map(({ topic, partition, firstOffset }) => (
        <div>
          <Link to="topics" name={topic} />/{partition} at {firstOffset}
        </div>
      ))}
      {total > rows.length && <i>and {total - rows.length} more</i>}
    </>
  );
}
