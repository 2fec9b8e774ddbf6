// Stands in for the Docker commands of docs/operate/one-node.md on a test machine (machines.ts). A
// container is a process with the image's user and variables, and with its own mounts.

import { spawn, spawnSync } from "node:child_process";
import { existsSync, openSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { parse } from "yaml";

const dockerfile = readFileSync(new URL("../../../deploy/Dockerfile", import.meta.url), "utf8");
const imageEnv = Object.fromEntries(
  [...dockerfile.matchAll(/ (CAIRN_\w+)=(\S+)/g)].map(([, name, value]) => [name, value]),
);
const [PID, LOG] = ["/root/container.pid", "/root/container.log"];

function container({ volumes, working_dir: cwd, environment, user = "10001" }, words, stdio) {
  const mounts = volumes.map((volume) => {
    const [from, to, mode = "rw"] = volume.split(":");
    return `mkdir -p ${to}; mount --bind -o ${mode} ${path.resolve(from)} ${to}`;
  });
  const asUser = `setpriv --reuid ${user} --regid ${user} --clear-groups`;
  const script = ["set -e", "umask 022", ...mounts, `cd ${cwd}`, `exec ${asUser} cairn "$@"`];
  const env = {
    PATH: process.env.PATH,
    HOME: "/data",
    AWS_EC2_METADATA_DISABLED: "true",
    ...imageEnv,
    ...environment,
  };
  const unshared = [
    "--mount",
    "--propagation",
    "unchanged",
    "bash",
    "-c",
    script.join("\n"),
    "-",
    ...words,
  ];
  return ["unshare", unshared, { env, stdio }];
}

function run(service, words) {
  process.exitCode = spawnSync(...container(service, words, "inherit")).status ?? 1;
}

async function up(service) {
  const log = openSync(LOG, "w");
  const child = spawn(...container(service, service.command, ["ignore", log, log]));
  writeFileSync(PID, String(child.pid));
  const isLive = () =>
    fetch("http://127.0.0.1:9464/livez").then(
      ({ ok }) => ok,
      () => false,
    );
  while (!(await isLive())) {
    if (child.exitCode !== null) throw new Error(readFileSync(LOG, "utf8"));
    await sleep(200);
  }
  child.unref();
}

async function stop() {
  const pid = Number(readFileSync(PID, "utf8"));
  const isRunning = () => existsSync(`/proc/${pid}/exe`);
  if (isRunning()) process.kill(pid);
  while (isRunning()) await sleep(200);
}

const words = process.argv.slice(2).filter((word) => word !== "-T");
const line = words.join(" ");
if (words[0] === "run") {
  const at = words.indexOf("cairn");
  const text = { type: "string" };
  const options = {
    rm: { type: "boolean" },
    user: text,
    v: text,
    w: text,
    e: { ...text, multiple: true },
  };
  const { user, v, w, e = [] } = parseArgs({ args: words.slice(1, at), options }).values;
  const environment = Object.fromEntries(e.map((name) => [name, process.env[name]]));
  run({ user, environment, volumes: [v], working_dir: w }, words.slice(at + 1));
} else {
  const service = parse(readFileSync("compose.yaml", "utf8")).services.cairn;
  if (line.startsWith("compose run --rm cairn ")) run(service, words.slice(4));
  else if (line === "compose up --detach --wait") await up(service);
  else if (line === "compose stop") await stop();
  else if (line === "compose logs") process.stdout.write(readFileSync(LOG));
  else throw new Error(`the stand-in does not know: docker ${line}`);
}
