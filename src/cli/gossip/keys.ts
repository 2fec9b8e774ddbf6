// `cairn keys`: lists and changes the keys that encrypt gossip, by a request to each member.
// Members that failed are reported.

import { generateGossipKey } from "../../adapters/gossip/gossip-keyring.ts";
import { CairnError } from "../../client/client.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { readSecret } from "../../terminal/secret-input.ts";
import { drawTable } from "../../terminal/table.ts";
import { printNote, printResult } from "../../terminal/terminal.ts";
import { connectTo, findTarget, type Target, withClient } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";

export type KeyAction = "list" | "install" | "use" | "remove";

const ANSWER_MS = 5_000;

interface Answer {
  readonly name: string;
  readonly keys: readonly string[];
  /** Why it failed, or null. */
  readonly trouble: string | null;
  readonly code?: CairnError["code"];
}

export async function runGenerate(flags: { readonly json?: boolean }): Promise<void> {
  const key = generateGossipKey();
  await printResult(flags, { key }, key);
}

export async function runKeys(
  action: KeyAction,
  flags: OutputFlags,
  args: readonly string[] = [],
): Promise<void> {
  if (args.length > 0) {
    const why = "other users of this machine can see an argument, so nothing was changed";
    const how = `give the key on standard input: \`echo $KEY | cairn keys ${action}\``;
    throw new CommandError(`${why}; ${how}`, EXIT.usage);
  }
  const target = findTarget(flags);
  const key = action === "list" ? "" : await readSecret("key");
  const { members } = await withClient(target, {}, (client) => client.status());
  const askAll = (what: KeyAction, about: string) =>
    Promise.all(
      members.map(({ name, address }) =>
        ask({ ...target, addresses: [address] }, name, what, about),
      ),
    );
  if (action === "use" || action === "remove") checkMembers(action, key, await askAll("list", ""));
  const answers = await askAll(action, key);
  await printResult(flags, answers, drawKeys(answers));
  const troubled = answers.filter(({ trouble }) => trouble !== null);
  for (const { name, trouble } of troubled) printNote(`${name}: ${trouble}`);
  if (troubled.length > 0) process.exitCode = EXIT.failed;
}

/** Refuses a change after which some members could not read the gossip of others. */
function checkMembers(action: "use" | "remove", key: string, answers: readonly Answer[]): void {
  const obstacles = answers.flatMap(({ name, keys, trouble, code }) => {
    // It has no encrypted gossip.
    if (code === "change-refused") return [];
    if (trouble !== null) return [`${name}: ${trouble}`];
    if (action === "use" && !keys.includes(key))
      return [`${name} does not have the key: run \`cairn keys install\` first`];
    if (action === "remove" && keys[0] === key)
      return [`${name} encrypts with the key: run \`cairn keys use\` with another one first`];
    return [];
  });
  if (obstacles.length > 0)
    throw new CommandError([
      ...obstacles,
      "nothing was changed, because a member might be cut off; start or remove any that is down",
    ]);
}

async function ask(target: Target, name: string, action: KeyAction, key: string): Promise<Answer> {
  const client = connectTo(target, { timeoutMs: ANSWER_MS, attemptTimeoutMs: ANSWER_MS });
  try {
    return { name, keys: await client.gossipKeys(action, key), trouble: null };
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return { name, keys: [], trouble: `${error.message} [${error.code}]`, code: error.code };
  } finally {
    client.destroy();
  }
}

/** One row per key: how many members have it, and how many encrypt with it. */
export function drawKeys(answers: readonly Answer[]): readonly string[] {
  const answered = answers.filter(({ trouble }) => trouble === null);
  if (answered.length === 0) return [];
  const keys = [...new Set(answered.flatMap((one) => one.keys))].sort();
  const rows = keys.map((key) => {
    const installed = answered.filter((one) => one.keys.includes(key)).length;
    const inUse = answered.filter((one) => one.keys[0] === key).length;
    return [key, `${installed}/${answers.length}`, `${inUse}/${answers.length}`];
  });
  return drawTable(["key", "installed", "in use"], rows);
}
