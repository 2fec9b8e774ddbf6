// The commands for certificates, access rules and passwords.

import type { Command } from "../../terminal/help.ts";
import { adderTo, rare, summaryOf } from "./shared.ts";

export function addCerts(root: Command): void {
  const certs = root
    .command("certs")
    .summary("create certificates and show when they expire")
    .description("Create certificates for nodes and clients, and show when they expire.")
    .notes("Example:\n  cairn certs init && cairn certs node n1 --host 10.0.0.1");
  const common = (command: Command, json = "print the file names as one JSON object") =>
    command.option("--dir <DIR>", "the directory of the PEM files", "certs").option("--json", json);
  common(
    certs
      .command("init")
      .summary("create a certificate authority")
      .description("Create a certificate authority: ca.pem and ca-key.pem."),
  )
    .option("--name <NAME>", "its common name", "Cairn CA")
    .notes("Example:\n  cairn certs init --dir certs")
    .action(async (flags) => (await import("../security/certs.ts")).runCertsInit(flags));
  common(certs.command("cluster <NODES...>"), "one JSON object per certificate")
    .summary("create the certificates of a whole cluster")
    .description(
      "Create an authority, a certificate for each node and one for the client root. Existing " +
        "files stay. A node is NAME=HOST,..., with the names and addresses that others dial.",
    )
    .notes("Example:\n  cairn certs cluster n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3")
    .action(async (nodes, flags) =>
      (await import("../security/certs.ts")).runCertsCluster(nodes, flags),
    );
  addNodeCerts(certs, common);
  addIssued(common(certs.command("client <SUBJECT>")), {
    what: "Create SUBJECT-client.pem and its key, for a client.",
    example: "cairn certs client root",
  }).action(async (subject, flags) =>
    (await import("../security/certs.ts")).runCertsClient(subject, flags),
  );
  common(certs.command("revoke <NAME>"), "print the revoked certificates as one JSON object")
    .summary("revoke a certificate")
    .description(
      "List a certificate as revoked in ca.pem, which you then copy to every node. NAME is a " +
        "client, a node, or the path of a certificate file.",
    )
    .option("--all", "every certificate that the name has had")
    .option("--replaced", "only those that --renew has replaced")
    .notes("Example:\n  cairn certs revoke ann")
    .action(async (name, flags) =>
      (await import("../security/revoke.ts")).runCertsRevoke(name, flags),
    );
  common(certs.command("show [FILES...]"), "one JSON object per certificate")
    .summary("list certificates and when they expire")
    .description(
      "List certificates and when they expire. The exit code is 1 if one has expired or " +
        "expires soon.",
    )
    .option("--within <DAYS>", "what soon means [30, at most a third of the lifetime]")
    .notes("Example:\n  cairn certs show --dir certs --within 14")
    .action(async (files, flags) =>
      (await import("../security/certs.ts")).runCertsShow(files, flags),
    );
}

interface IssuedHelp {
  readonly what: string;
  readonly example: string;
}

function addIssued(command: Command, { what, example }: IssuedHelp): Command {
  return command
    .summary(summaryOf(what))
    .description(what)
    .option("--days <N>", "lifetime in days [as long as the authority]")
    .option("--renew", "replace the existing certificate; agents reload it")
    .notes(`Example:\n  ${example}`);
}

function addNodeCerts(certs: Command, common: (command: Command) => Command): void {
  const names = "names and addresses that clients dial [--renew: as before]";
  const hosts = ["--host <HOST...>", names] as const;
  addIssued(common(certs.command("node <NAME>")), {
    what: "Create NAME.pem and its key, for clients and peers.",
    example: "cairn certs node n1 --host 10.0.0.1 --host n1.example.org",
  })
    .option(...hosts)
    .action(async (name, flags) =>
      (await import("../security/certs.ts")).runCertsNode(name, flags),
    );
  addIssued(common(certs.command("server <NAME>")), {
    what: "Create NAME-server.pem and its key, for clients only.",
    example: "cairn certs server n1 --host 10.0.0.1",
  })
    .option(...hosts)
    .action(async (name, flags) =>
      (await import("../security/certs.ts")).runCertsServer(name, flags),
    );
  addIssued(common(certs.command("peer <NAME>")), {
    what: "Create NAME-peer.pem and its key, for peers only.",
    example: "cairn certs peer n1",
  }).action(async (name, flags) =>
    (await import("../security/certs.ts")).runCertsPeer(name, flags),
  );
}

const loadAccess = () => import("../security/access.ts");

export function addAccess(root: Command): void {
  const access = root
    .command("access")
    .summary("manage the users and rules in the log")
    .description("Manage the users and access rules in the log. Changes need the action `grant`.")
    .notes("Example:\n  cairn access allow shop --producer --topic orders");
  const add = adderTo(access);
  add("enable", "Keep users and rules in the log. The files stay in force.", "enable").action(
    async (flags) => (await loadAccess()).runAct("enable", flags),
  );
  add("add-user <NAME>", "Add a user. The password is read from standard input.", "add-user shop")
    .option("--generate", "print a random password instead of reading one")
    .option("--replace", "change the password if the user exists")
    .option("--like <OLD>", "also copy the rules that the log has for OLD")
    .action(async (name, flags) => (await loadAccess()).runAddUser(name, flags));
  add(
    "remove-user <NAME>",
    "Remove a user and its rights. Denials stay.",
    "remove-user shop",
  ).action(async (name, flags) => (await loadAccess()).runRemoveUser(name, flags));
  addRuleCommands(access);
  add("list [NAME]", "List the users and rules.", "list").action(async (name, flags) =>
    (await loadAccess()).runList(name, flags),
  );
  add(
    "explain <NAME> <OP> <OBJECT>",
    "Show the rule that decides. The exit code is 1 if the operation is denied.",
    "explain shop write topic/orders",
  )
    .option("--host <IP>", "the address of the client")
    .action(async (name, operation, object, flags) =>
      (await loadAccess()).runExplain([name, operation, object], flags),
    );
  add("resume", "Accept restored users and rules. Check the list first.", "resume").action(
    async (flags) => (await loadAccess()).runAct("resume", flags),
  );
}

function addRuleCommands(access: Command): void {
  const repeated = (value: string, before: string[] = []): string[] => [...before, value];
  const add = (usage: string, what: string, example: string): Command =>
    adderTo(access)(usage, what, example, "one JSON object per rule")
      .option("--operation <LIST>", "such as read,write,describe or all", repeated)
      .option("--topic <NAME>", "a topic, or PREFIX*; may be repeated", repeated)
      .option("--group <NAME>", "the same for consumer groups", repeated)
      .addOption(rare("--transaction <ID>", "the same for transactional ids").argParser(repeated))
      .addOption(rare("--whole-cluster", "the cluster itself, without its topics"))
      .addOption(
        rare("--host <IP>", "only for this client address; may be repeated").argParser(repeated),
      );
  const withPrograms = (command: Command): Command =>
    command
      .option("--producer", "all that a producer of --topic needs")
      .option("--worker", "all that a consumer of --topic in --group needs")
      .addOption(rare("--dead-letter <TOPIC>", "with --worker: its dead letters"))
      .addOption(rare("--retries", "with --worker: the topics of retryDelaysMs"));
  withPrograms(
    add(
      "allow <NAME>",
      "Give rights to a subject. The name * means everyone.",
      "allow billing --worker --topic orders --group billing",
    ),
  ).action(async (name, flags) => (await loadAccess()).runAddRules(name, "allow", flags));
  add(
    "deny <NAME>",
    "Forbid operations. This beats all that allows them.",
    "deny billing --operation all --topic 'secret-*'",
  ).action(async (name, flags) => (await loadAccess()).runAddRules(name, "deny", flags));
  withPrograms(
    add(
      "revoke <NAME>",
      "Remove rules. Give the flags that added them. Fails if other rules still allow the same.",
      "revoke shop --producer --topic orders",
    ),
  )
    .option("--denial", "remove rules of deny, not those of allow")
    .action(async (name, flags) => (await loadAccess()).runRevoke(name, flags));
}

export function addAcl(root: Command): void {
  const acl = root
    .command("acl")
    .summary("create and test access rules")
    .description("Create access rules, and test what they allow.")
    .notes("Example:\n  cairn acl test ann produce --acl-policy-file policy.csv");
  acl
    .command("init")
    .summary("create model.conf and policy.csv")
    .description("Create model.conf and policy.csv with comments. Replaces no existing file.")
    .option("--dir <DIR>", "the directory for them", ".")
    .option("--json", "print the file names as one JSON object")
    .notes("Example:\n  cairn acl init --dir /etc/cairn")
    .action(async (flags) => (await import("../security/acl.ts")).runAclInit(flags));
  acl
    .command("test <SUBJECT> <ACTION> [OBJECT]")
    .summary("test whether SUBJECT may do ACTION")
    .description(
      "Test whether SUBJECT may do ACTION on OBJECT [*], and show the rule that decides.",
    )
    .option("--acl-model-file <FILE>", "the agent's model [built in]")
    .option("--acl-policy-file <FILE>", "the agent's policy [built in]")
    .option("--json", "print one JSON object")
    .notes(`Exit codes: 0 allowed, 1 denied, 64 wrong flags or rules.

Example:
  cairn acl test ann produce --acl-policy-file policy.csv`)
    .action(async (subject, action, object, flags) =>
      (await import("../security/acl.ts")).runAclTest([subject, action, object], flags),
    );
}

export function addUsers(root: Command): void {
  const load = () => import("../security/users.ts");
  const users = root
    .command("users")
    .summary("manage the passwords of Kafka clients")
    .description(
      "Edit the file that agents read as --kafka-users-file. They reload it when it changes.",
    )
    .notes("Example:\n  cairn users add ann --file users.txt");
  const command = (usage: string, summary: string, description: string) =>
    users
      .command(usage)
      .summary(summary)
      .description(description)
      .option("--file <FILE>", "the file of users", "users.txt")
      .notes(`Example:\n  cairn users ${usage.replace("<NAME>", "ann")} --file users.txt`);
  command("add <NAME>", "add a user", "Add a user. The password is read from standard input.")
    .option("--replace", "change the password if the user exists")
    .action(async (name, flags) => (await load()).runUsersAdd(name, flags));
  command(
    "remove <NAME>",
    "remove a user",
    "Remove a user. Agents close the user's connections.",
  ).action(async (name, flags) => (await load()).runUsersRemove(name, flags));
  command("list", "list the users", "Print the names of the users.")
    .option("--json", "print one JSON object per user")
    .action(async (flags) => (await load()).runUsersList(flags));
}
