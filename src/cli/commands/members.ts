// The commands that show and change the members: members, status, top, console and admin.

import type { Command } from "../../terminal/help.ts";
import { adderTo, withCluster } from "./shared.ts";

export function addMembers(root: Command): void {
  withCluster(
    root
      .command("members")
      .summary("list the members and their roles")
      .description(
        "List the members: role, vote, replication lag, gossip status and response time. " +
          "Nodes that only gossip are listed, too.",
      )
      .option("--json", "one JSON object per member")
      .option("--watch", "refresh every second; in a pipe, one JSON object per change"),
  )
    .notes("Example:\n  cairn members --watch")
    .action(async (flags) => (await import("../members.ts")).runMembers(flags));
}

export function addStatus(root: Command): void {
  withCluster(
    root
      .command("status")
      .summary("show the state of each member: role, term, log, disk")
      .description(
        "Show the state of each member: role, term, log and disk; and limits that are half used.",
      )
      .option("--limits", "show all limits of the cluster's state")
      .option("--json", "one JSON object per member"),
  )
    .notes(`The exit code is 1 if a member does not answer or does not serve.

Example:
  cairn status`)
    .action(async (flags) => (await import("../status.ts")).runStatus(flags));
}

export function addDoctor(root: Command): void {
  withCluster(
    root
      .command("doctor")
      .summary("find what will go wrong at the next failure")
      .description("Find what will go wrong at the next failure or restart, and say what to do.")
      .option("--json", "print one JSON object"),
  )
    .notes(`The exit code is 1 if there is a fault. Warnings leave it at 0.

Example:
  cairn doctor`)
    .action(async (flags) => (await import("../doctor.ts")).runDoctor(flags));
}

export function addTop(root: Command): void {
  withCluster(
    root
      .command("top")
      .summary("watch the whole cluster on one screen")
      .description("Watch the whole cluster on one screen, refreshed every second. q quits.")
      .option("--json", "print one JSON object per second instead"),
  )
    .notes("Example:\n  cairn top")
    .action(async (flags) => (await import("../top.ts")).runTop(flags));
}

export function addConsole(root: Command): void {
  withCluster(
    root
      .command("console")
      .summary("see topics, records and groups in a browser")
      .description("Serve a page that shows the cluster, with your access rights.")
      .option("--port <number>", "the port to listen on (default: any free one)")
      .option("--host <HOST>", "such as 0.0.0.0 in a container without TLS [127.0.0.1]")
      .option("--json", "print the address as JSON"),
  )
    .notes("Example:\n  cairn console")
    .action(async (flags) => (await import("../console.ts")).runConsole(flags));
}

export function addAdmin(root: Command): void {
  const admin = root
    .command("admin")
    .summary("change members, leadership and the start of the log")
    .description("Change the cluster. For changes, the access rules must allow the action `admin`.")
    .notes("Example:\n  cairn admin add n4 10.0.0.4:8400");
  addMembershipChanges(admin);
  addRestartChecks(admin);
  const what = "Delete old records. All before the offset BEFORE are removed.";
  adderTo(admin)("trim <BEFORE>", what, "trim 100000")
    .option("--topic <NAME>", "in this topic [default]")
    .option("--partition <N>", "in this partition of the topic, from 0")
    .option("--yes", "do not ask")
    .action(async (before, flags) => (await import("../admin.ts")).runTrim(before, flags));
}

export function addUpgrade(root: Command): void {
  const upgrade = root
    .command("upgrade")
    .summary("make an upgrade final")
    .description("Make an upgrade final, once all members run the new version.")
    .notes("Example:\n  cairn upgrade finish");
  const what = "Raise the feature level. No member can be downgraded afterwards.";
  adderTo(upgrade)("finish", what, "finish")
    .option("--yes", "do not ask")
    .action(async (flags) => (await import("../admin.ts")).runFinishUpgrade(flags));
}

function addRestartChecks(admin: Command): void {
  const module = () => import("../restarts.ts");
  const safe = "Check that a member may stop now. Otherwise the exit code is 1.";
  adderTo(admin)("can-stop <NAME>", safe, "can-stop n1").action(async (name, flags) =>
    (await module()).runCanStop(name, flags),
  );
  adderTo(admin)(
    "wait [NAME]",
    "Wait until a member has caught up. Without NAME, all must.",
    "wait n1",
  )
    .option("--timeout <TIME>", "fail after this time [10m]")
    .action(async (name, flags) => (await module()).runWait(name, flags));
}

const CHANGES_BY_NAME = {
  remove: "Remove a member.",
  promote: "Make a learner a voter.",
  demote: "Make a voter a learner.",
} as const;

function addMembershipChanges(admin: Command): void {
  const module = () => import("../admin.ts");
  const add = adderTo(admin);
  const added = "Add a member. Waits until it has caught up with the log.";
  add("add <NAME> <ADDRESS>", added, "add n4 10.0.0.4:8400")
    .option("--learner", "a member that receives the log and does not vote")
    .action(async (name, address, flags) => (await module()).runAdd(name, address, flags));
  for (const [kind, what] of Object.entries(CHANGES_BY_NAME)) {
    const command = add(`${kind} <NAME>`, what, `${kind} n4`);
    if (kind !== "promote") command.option("--yes", "do not ask if fewer than three voters stay");
    command.action(async (name, flags) =>
      (await module()).runByName(kind as keyof typeof CHANGES_BY_NAME, name, flags),
    );
  }
  const replaced = "Replace a member. Use the same name for a node that lost its disk.";
  add("replace <NAME> <WITH> <ADDRESS>", replaced, "replace n3 n3 10.0.0.3:8400").action(
    async (name, withName, address, flags) =>
      (await module()).runReplace([name, withName, address], flags),
  );
  add("transfer [NAME]", "Make another voter the leader.", "transfer n2").action(
    async (name, flags) => (await module()).runTransfer(name, flags),
  );
}
