// Runs the first stage of the Dockerfile outside the guest, because it needs npm's registry. buildah does
// that without a daemon. It pulls no image: this system's own files, and conda-forge's build of the same
// Node.js, stand in for the stage's base.

import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import path from "node:path";
import { run } from "../deploy/tools.ts";
import { cleanEnvironment, repository } from "../e2e/program.ts";

const DOCKERFILE = readFileSync(path.join(repository, "deploy/Dockerfile"), "utf8");
const BASE = /^FROM (\S+) AS build/m.exec(DOCKERFILE)?.[1];

/** Copies what the last stage needs to `into`. `folder` is an empty one to work in. */
export function buildFirstStage(folder: string, into: string): void {
  process.stderr.write("building the first stage of the image\n");
  const buildah = openBuildah(folder);
  const policy = `--signature-policy=${folder}/policy.json`;
  writeFileSync(`${folder}/policy.json`, '{ "default": [{ "type": "insecureAcceptAnything" }] }');
  const npm = [".npm", ".npmrc"].filter((name) => existsSync(path.join(homedir(), name)));
  const node = ciTools("apart", `nodejs=${/\d+/.exec(BASE ?? "")}`, "node");
  const system = ["/usr:/usr:ro", `${path.resolve(node, "../..")}:/usr/local:ro`];
  const volumes = [...system, ...npm.map((name) => `${homedir()}/${name}:/root/${name}`)];
  const flags =
    "--quiet --pull=never --isolation=chroot --network=host --ulimit=nofile=4096:4096 --ulimit=nproc=4096:4096 --file=deploy/Dockerfile --target=build --tag=stage";
  try {
    const base = buildah("from", "scratch");
    buildah("copy", "--quiet", base, createBase(path.join(folder, "base")), "/");
    // This npm must reach the same registry as the system's, and trust the same authorities.
    const npmConfig = run("npm", ["config", "get", "globalconfig"]).trim();
    buildah("config", `--env=NPM_CONFIG_GLOBALCONFIG=${npmConfig}`, base);
    buildah("config", "--env=NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt", base);
    buildah("commit", "--quiet", policy, base, `localhost/${BASE}`);
    buildah(
      "build",
      policy,
      ...flags.split(" "),
      ...volumes.map((volume) => `--volume=${volume}`),
      ".",
    );
    const root = buildah("mount", buildah("from", policy, "--pull=never", "localhost/stage"));
    mkdirSync(into);
    run("cp", ["-a", `${root}/image`, `${root}/own`, into]);
  } finally {
    buildah("rm", "--all");
    buildah("rmi", "--all", "--force");
  }
}

function ciTools(...words: string[]): string {
  return run(path.join(repository, "scripts/ci-tools"), words).trim();
}

function openBuildah(folder: string): (...words: string[]) => string {
  const programs = ciTools("conda");
  const env = {
    ...cleanEnvironment(),
    CONTAINERS_CONF: path.join(folder, "containers.conf"),
    CONTAINERS_STORAGE_CONF: path.join(folder, "storage.conf"),
    PATH: `${programs}:${process.env["PATH"]}`,
  };
  writeFileSync(
    env.CONTAINERS_CONF,
    `[engine]\nhelper_binaries_dir = ["${programs}/../lib/podman"]\n`,
  );
  writeFileSync(
    env.CONTAINERS_STORAGE_CONF,
    `[storage]\ndriver = "overlay"\ngraphroot = "${folder}/graph"\nrunroot = "${folder}/run"\n`,
  );
  return (...words) => run(path.join(programs, "buildah"), words, { env, cwd: repository }).trim();
}

/** A root with /etc of this system. The build mounts /usr into it. */
function createBase(base: string): string {
  for (const name of ["dev", "etc", "proc", "root", "sys", "tmp", "usr", "var"])
    mkdirSync(path.join(base, name), { recursive: true });
  for (const name of ["bin", "lib", "lib64", "sbin"])
    symlinkSync(`usr/${name}`, path.join(base, name));
  for (const name of ["alternatives", "group", "ld.so.cache", "passwd", "ssl"])
    cpSync(`/etc/${name}`, path.join(base, "etc", name), { recursive: true });
  return base;
}
