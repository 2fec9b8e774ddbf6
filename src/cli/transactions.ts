// `cairn transactions`: lists the open transactions, and aborts one.

import type { OpenTransaction } from "../client/client.ts";
import { visible } from "../core/base/encoding/visible-text.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { paint, printResult } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";

const PARTITIONS_SHOWN = 3;

export async function runTransactionList(flags: OutputFlags): Promise<void> {
  const open = await withClient(findTarget(flags), {}, (client) => client.listTransactions());
  const lines = open.length === 0 ? ["there are no open transactions"] : draw(open, Date.now());
  await printResult(flags, open, lines);
}

export async function runTransactionAbort(
  id: string,
  flags: OutputFlags & ConfirmFlags,
): Promise<void> {
  const what = `the transaction ${id}`;
  await confirm(`Abort ${what}?`, `this discards the records of ${what}`, flags);
  await withClient(findTarget(flags), {}, (client) => client.abortTransaction(id));
  await printResult(flags, { aborted: id }, `${what} was aborted`);
}

function draw(open: readonly OpenTransaction[], nowMs: number): readonly string[] {
  const width = open.reduce((most, { id }) => Math.max(most, visible(id).length), 2);
  const seconds = (ms: number) => `${Math.max(0, Math.round(ms / 1000))} s`.padEnd(7);
  const rows = open.map(({ id, startedMs, timeoutMs, partitions }) => {
    const held = partitions
      .slice(0, PARTITIONS_SHOWN)
      .map(({ topic, partition, firstOffset }) => `${topic}/${partition} at ${firstOffset}`);
    if (partitions.length > held.length) held.push(`${partitions.length - held.length} more`);
    const name = visible(id).padEnd(width);
    return `${name}  ${seconds(nowMs - startedMs)}  ${seconds(timeoutMs)}  ${held.join(", ")}`;
  });
  const head = `${"id".padEnd(width)}  age      timeout  holds back`;
  return [paint("bold", head, process.stdout), ...rows];
}
