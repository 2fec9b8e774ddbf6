// The open transactions, and the partitions whose readers wait for them.

import type { VNode } from "preact";

import { call } from "./calls.ts";
import { timeText } from "./links.ts";
import type { Listing, TransactionRow } from "./model.ts";
import { ask } from "./text.tsx";
import { Button, Link, Name, Table, useWork } from "./widgets.tsx";

interface Props {
  readonly open: Listing<TransactionRow> | null;
  readonly notice: VNode;
}

export function Transactions({ open, notice }: Props): VNode {
  // Keeps the outcome here and not in the row, which disappears after an abort.
  const [isBusy, outcome, start] = useWork();
  const seconds = (ms: number) => `${Math.max(0, Math.round(ms / 1000))} s`;
  const abort = async ({ id, serial, startedMs }: TransactionRow): Promise<string> => {
    const question = `Abort the transaction ${id} that began at ${timeText(startedMs)}?`;
    if (!ask(question, "This discards its records.")) return "";
    await call("abortTransaction", { id, serial });
    return `Aborted ${id}.`;
  };
  return (
    <section>
      <h2>Open transactions</h2>
      {notice}
      <Table
        rows={open?.rows}
        total={open?.total}
        columns={{
          Id: ({ id }) => <Name text={id} />,
          Age: ({ startedMs, timeoutMs }) =>
            `${seconds(Date.now() - startedMs)} of ${seconds(timeoutMs)}`,
          "Holds back": ({ partitions }) => <Held partitions={partitions} />,
          "": (row) => (
            <Button
              label="Abort"
              isDestructive
              isDisabled={isBusy}
              onPress={() => start(() => abort(row))}
            />
          ),
        }}
      />
      {outcome}
    </section>
  );
}

function Held({ partitions: { rows, total } }: Pick<TransactionRow, "partitions">): VNode {
  return (
    <>
      {rows.map(({ topic, partition, firstOffset }) => (
        <div class="wrap">
          <Link to="topics" name={topic} />/{partition} at {firstOffset}
        </div>
      ))}
      {total > rows.length && <i>and {total - rows.length} more</i>}
    </>
  );
}
