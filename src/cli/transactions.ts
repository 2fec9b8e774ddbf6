// `cairn transactions`: lists the open transactions, and aborts one.

import { CairnError, type OpenTransaction } from "../client/client.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { drawTable } from "../terminal/table.ts";
import { printNote, printResult } from "../terminal/terminal.ts";
import { withLeader } from "./connect.ts";
import { type OutputFlags, wholeNumber } from "./hints.ts";

const PARTITIONS_SHOWN = 3;

export async function runTransactionList(flags: OutputFlags): Promise<void> {
  const open = await withLeader(flags, (client) => client.listTransactions());
  const lines = open.length === 0 ? ["there are no open transactions"] : draw(open, Date.now());
  await printResult(flags, open, lines);
}

export async function runTransactionAbort(
  id: string,
  flags: OutputFlags & ConfirmFlags & { readonly serial?: string },
): Promise<void> {
  const what = `the transaction ${id}`;
  const given = flags.serial === undefined ? undefined : wholeNumber("--serial", flags.serial);
  await withLeader(flags, async (client) => {
    if (flags.yes === true) return client.abortTransaction(id, { serial: given });
    const open = (await client.listTransactions()).find(
      (each) => each.id === id && each.serial === (given ?? each.serial),
    );
    if (open === undefined) {
      const why = given === undefined ? "is not open" : `with the serial ${given} has ended`;
      throw new CairnError("transaction-state", `${what} ${why}`);
    }
    for (const line of draw([open], Date.now())) printNote(line);
    await confirm(`Abort ${what}?`, `this discards the records of ${what}`, flags);
    await client.abortTransaction(id, { serial: open.serial });
  });
  await printResult(flags, { aborted: id }, `${what} was aborted`);
}

function draw(open: readonly OpenTransaction[], nowMs: number): readonly string[] {
  const seconds = (ms: number) => `${Math.max(0, Math.round(ms / 1000))} s`;
  const rows = open.map(({ id, serial, startedMs, timeoutMs, partitions }) => {
    const held = partitions
      .slice(0, PARTITIONS_SHOWN)
      .map(({ topic, partition, firstOffset }) => `${topic}/${partition} at ${firstOffset}`);
    if (partitions.length > held.length) held.push(`${partitions.length - held.length} more`);
    return [id, `${serial}`, seconds(nowMs - startedMs), seconds(timeoutMs), held.join(", ")];
  });
  return drawTable(["id", "serial", "age", "timeout", "holds back"], rows);
}
