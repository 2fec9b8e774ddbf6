// `cairn init` is repeated for each change, and never replaces a secret.

import { X509Certificate } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import path from "node:path";
import { expect, test } from "vitest";
import { cairn, shell, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();
const env = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret", AWS_SESSION_TOKEN: "" };
const init = (line: string, folder = cwd) =>
  cairn(["init", ...line.split(" ").filter(Boolean)], { cwd: folder, env });
const at = (file: string) => path.join(cwd, file);
const read = (...files: string[]) => files.map((file) => readFileSync(at(file), "utf8"));
const SECRETS = ["backup.key", "certs/ca-key.pem", "s3/AWS_SECRET_ACCESS_KEY"];

test("wrong input writes nothing", async () => {
  const folder = at("wrong");
  mkdirSync(folder);
  const lines = [
    "--renew",
    "n1=a/b",
    "n1=::ffff:10.1.2.3",
    "n1=10.0.0.1 n1=10.0.0.2",
    "n1=10.0.0.1 --retention 7",
    "n1=10.0.0.1 n2=10.0.0.1",
  ].map((line) => `${line} --backup-to none`);
  lines.push("n1=10.0.0.1 --backup-to /mnt", "n1=10.0.0.1");
  for (const { code, stderr } of await Promise.all(lines.map((line) => init(line, folder))))
    expect(code, stderr).toBe(64);
  expect(readdirSync(folder)).toEqual([]);
});

test("git takes no secret, and keeps the owner's rules", async () => {
  const folder = at("repository");
  mkdirSync(folder);
  writeFileSync(at("repository/.gitignore"), "notes");
  const line =
    "n1=10.0.0.1 --compose --backup-to s3://vault/cairn --s3-endpoint http://127.0.0.1:1";
  expect((await init(line, folder)).code).toBe(0);
  const rules = read("repository/.gitignore");
  await init(line, folder);
  expect(read("repository/.gitignore")).toEqual(rules);
  await cairn(["certs", "init", "--dir", "../other"], { cwd: at("repository/s3") });
  await cairn(["users", "add", "ann", "--file", "[a] users"], { cwd: folder, input: "secret" });
  const script = "tar -xf n1.tar && touch notes && git init -q && git add . && git ls-files";
  const added = (await shell(script, { cwd: folder })).stdout.trim().split("\n");
  const isCopyOfCertificate = (file: string) => /\/issued\/[\w-]+\/[0-9A-F]+\.pem$/.test(file);
  expect(added.filter((file) => !isCopyOfCertificate(file))).toEqual([
    ...[".cairn/profile.yaml", ".gitignore", "cairn.yaml", "certs/.gitignore", "certs/ca.pem"],
    ...[
      "certs/n1.pem",
      "certs/root-client.pem",
      "compose.yaml",
      "other/.gitignore",
      "other/ca.pem",
    ],
  ]);
  expect(read("repository/cairn.yaml").join()).toContain("metrics-addr: 127.0.0.1:9464");
});

test("a cluster is created, grown and renewed, and keeps its secrets and its edits", async () => {
  const created = await init(
    "n1=10.0.0.1 --retention 7d --backup-to s3://vault/cairn --s3-endpoint http://10.0.0.9:9000",
  );
  expect(created.stdout).toContain("tar -xf NAME.tar -C /etc");
  const [secrets, first] = [read(...SECRETS), read("certs/n1.pem")];
  for (const file of [...SECRETS, "n1.tar"]) expect(statSync(at(file)).mode & 0o077, file).toBe(0);

  writeFileSync(at("cairn.yaml"), "# ours\noffload-to: s3://vault/objects\n", { flag: "a" });
  expect((await init("")).stderr).toContain("offload-key-file: missing");
  writeFileSync(at("cairn.yaml"), "offload-key-file: backup.key\n", { flag: "a" });
  expect((await init("n1=10.0.0.1 n2=10.0.0.2 n3=n3.example.org:8500")).stdout).toContain(
    "admin add n3 n3.example.org:8500",
  );
  expect(read("certs/n1.pem")).toEqual(first);
  expect(read(".cairn/profile.yaml").join()).toContain("n3.example.org:8500");
  const listed = (await shell("tar -tf n2.tar", { cwd })).stdout
    .split("\n")
    .filter((name) => /[^/]$/.test(name));
  const own = [
    "backup.key",
    "cairn.yaml",
    "certs/ca.pem",
    "certs/n2-key.pem",
    "certs/n2.pem",
    "s3/AWS_ACCESS_KEY_ID",
    "s3/AWS_SECRET_ACCESS_KEY",
  ];
  expect(listed.sort()).toEqual(own.map((file) => `cairn/${file}`));
  const { stdout: packed } = await shell("tar -xOf n2.tar cairn/cairn.yaml", { cwd });
  expect(packed).toMatch(/# ours.*offload-key-file: \/etc\/cairn\/backup.key\nnode-name: n2/s);

  const second = read("certs/n2.pem");
  expect((await cairn(["certs", "revoke", "n2"], { cwd })).code).toBe(0);
  await init("");
  expect(read("certs/n2.pem")).not.toEqual(second);
  expect(read("certs/n1.pem")).toEqual(first);

  expect((await init("--renew")).code).toBe(0);
  expect(read("certs/n1.pem")).not.toEqual(first);
  renameSync(at("backup.key"), at("away.key"));
  const [lost, moved] = await Promise.all([
    init("--backup-to s3://vault/cairn"),
    init("", at("wrong")),
  ]);
  expect([lost.code, lost.stderr]).toEqual([
    64,
    expect.stringContaining("needs backup.key, which is missing"),
  ]);
  expect(moved.code).toBe(64);
  expect((await cairn(["dev", "--fresh"], { cwd })).stderr).toContain("belongs to another cluster");
  renameSync(at("away.key"), at("backup.key"));
  expect(read(...SECRETS)).toEqual(secrets);
}, 120_000);

test("the certificate and the profile follow a changed address", async () => {
  const folder = at("moved");
  mkdirSync(folder);
  const edit = (from: string, to: string) =>
    writeFileSync(at("moved/cairn.yaml"), read("moved/cairn.yaml").join().replace(from, to));
  const names = () => new X509Certificate(read("moved/certs/n1.pem").join()).subjectAltName;
  await init("n1=127.0.0.1:8500 --backup-to none", folder);
  expect(names()).toContain(`DNS:${hostname()}`);

  edit("127.0.0.1", "10.0.0.2");
  expect((await init("", folder)).stdout).toContain("moves from 127.0.0.1:8500 to 10.0.0.2:8500");
  expect(names()).toContain("10.0.0.2");
  await init("n1=[fd00::3],typed.example.org", folder);
  expect(read("moved/cairn.yaml").join()).toContain("n1=[fd00::3]:8500");
  expect(read("moved/.cairn/profile.yaml").join()).toContain("[fd00::3]:8500");
  edit(
    "metrics-addr",
    "kafka-advertised-listeners: SASL_SSL://edited.example.org:9092\nmetrics-addr",
  );
  await init("", folder);
  expect(names()).toMatch(/10\.0\.0\.2.*FD00.*typed.*edited/);

  // Without a change it needs no authority.
  renameSync(at("moved/certs/ca-key.pem"), at("moved/away.pem"));
  expect((await init("", folder)).stdout).toMatch(/^wrote n1.tar\nThe next/);
  expect(await init("n1=10.0.0.4", folder)).toMatchObject({ code: 1 });
  expect(read("moved/cairn.yaml").join()).not.toContain("10.0.0.4");
}, 120_000);
