// The commands that use gossip: leave, rtt, event, query, reachability and keys.

import type { Command } from "../../terminal/help.ts";
import { summaryOf, withCluster } from "./shared.ts";

export function addLeave(root: Command): void {
  withCluster(
    root
      .command("leave <NAME>")
      .summary("remove a running member and stop its node")
      .description(
        "Remove a running member that gossips, announce that it left, and stop its node.",
      )
      .option("--yes", "do not ask if fewer than three voters stay")
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn leave n4")
    .action(async (name, flags) => (await import("../leave.ts")).runLeave(name, flags));
  withCluster(
    root
      .command("force-leave <NAME>")
      .summary("remove a member that has failed")
      .description("Remove a member that gossip lists as failed.")
      .option("--prune", "delete it from the gossip list at once")
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn force-leave n4")
    .action(async (name, flags) => (await import("../leave.ts")).runForceLeave(name, flags));
}

export function addRtt(root: Command): void {
  withCluster(
    root
      .command("rtt <NODE> [NODE]")
      .summary("estimate the round-trip time between two members")
      .description(
        "Estimate the round-trip time between two members, from gossip's network " +
          "coordinates. With one NODE: between it and the member that answers.",
      )
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn rtt n1 n3")
    .action(async (one, other, flags) =>
      (await import("../gossip/rtt.ts")).runRtt(one, other, flags),
    );
}

export function addEvent(root: Command): void {
  withCluster(
    root
      .command("event [NAME] [PAYLOAD]")
      .summary("send a user event to all members by gossip")
      .description(
        "Send a user event, up to about 500 bytes, to all members by gossip. Cairn nodes log " +
          "it; Serf agents run their handlers. Needs the action `admin`; --watch `describe`.",
      )
      .option("--no-coalesce", "deliver each event, not only the latest of its name")
      .option("--watch", "show the events and queries that one member receives")
      .option("--json", "one JSON object; with --watch, one per event or query"),
  )
    .notes("Example:\n  cairn event deploy v1.2.3")
    .action(async (name, payload, flags) =>
      (await import("../gossip/event.ts")).runEvent(name, payload, flags),
    );
}

export function addQuery(root: Command): void {
  const collect = (value: string, before: readonly string[] = []) => [...before, value];
  withCluster(
    root
      .command("query <NAME> [PAYLOAD]")
      .summary("send a query to members by gossip and show the responses")
      .description(
        "Send a query to members by gossip; show acks and responses as they arrive. Cairn " +
          "nodes answer cairn:version and cairn:status. Needs the action `admin`.",
      )
      .option("--node <NAME>", "only this member; can be repeated", collect)
      .option(
        "--tag <NAME=REGEX>",
        "only members whose tag matches (RE2); can be repeated",
        collect,
      )
      .option("--timeout <SECONDS>", "how long to wait for responses")
      .option("--no-ack", "do not request acks")
      .option("--relay-factor <N>", "send each response through N more members")
      .option("--json", "one JSON object per ack or response, and one at the end"),
  )
    .notes("Example:\n  cairn query cairn:version --tag stage=member")
    .action(async (name, payload, flags) =>
      (await import("../gossip/query.ts")).runQuery(name, payload, flags),
    );
}

export function addReachability(root: Command): void {
  withCluster(
    root
      .command("reachability")
      .summary("check that gossip packets reach every member")
      .description(
        "Ping all members by gossip and compare the acks with the list of members. " +
          "Needs the action `admin`.",
      )
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn reachability")
    .action(async (flags) => (await import("../gossip/reachability.ts")).runReachability(flags));
}

const KEY_CHANGES = {
  install: "Install a key on every member, to decrypt gossip.",
  use: "Make every member encrypt gossip with an installed key.",
  remove: "Remove a key that is not in use from every member.",
} as const;

const ROTATION = `Example, a rotation:
  NEW=$(cairn keys generate)
  echo $NEW | cairn keys install
  echo $NEW | cairn keys use
  echo $OLD | cairn keys remove  # keys list shows it`;

export function addKeys(root: Command): void {
  const keys = root
    .command("keys")
    .summary("list and rotate the keys that encrypt gossip")
    .description("List and rotate the keys that encrypt gossip. Needs the action `admin`.")
    .notes(ROTATION);
  keys
    .command("generate")
    .description("Print a new random key of 32 bytes.")
    .option("--json", "print one JSON object")
    .notes("Example:\n  cairn keys generate")
    .action(async (flags) => (await import("../gossip/keys.ts")).runGenerate(flags));
  withCluster(
    keys
      .command("list")
      .description("List the keys, and how many members have and use each.")
      .option("--json", "one JSON object per member"),
  )
    .notes("Example:\n  cairn keys list")
    .action(async (flags) => (await import("../gossip/keys.ts")).runKeys("list", flags));
  for (const [change, description] of Object.entries(KEY_CHANGES)) {
    const named = change as keyof typeof KEY_CHANGES;
    withCluster(
      keys
        .command(change)
        // The usual error for an argument would print the key.
        .allowExcessArguments()
        .summary(summaryOf(description))
        .description(`${description} It is read from standard input.`)
        .option("--json", "one JSON object per member"),
    )
      .notes(ROTATION)
      .action(async (flags, { args }) =>
        (await import("../gossip/keys.ts")).runKeys(named, flags, args),
      );
  }
}
