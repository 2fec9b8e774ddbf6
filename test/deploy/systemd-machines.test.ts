// The steps of docs/deploy.md with systemd, on three machines.

import { readFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, describe, expect, test } from "vitest";

import { repository, useProgram } from "../e2e/program.ts";
import { hasMachines, type Machine, useNetwork } from "./machines.ts";
import { blocksOf } from "./page.ts";
import { deployFolder } from "./tools.ts";

useProgram();
const unit = readFileSync(path.join(deployFolder, "systemd", "cairn.service"), "utf8");
const command = /^ExecStart=(.*)$/m.exec(unit)?.[1] ?? "";

describe.skipIf(!hasMachines)("three machines", () => {
  const network = useNetwork();
  const machines: Machine[] = [];

  beforeAll(async () => {
    for (const number of [1, 2, 3]) {
      machines.push(await network.add(`n${number}`, `10.0.0.${number}`));
    }
  });

  test("serve after the steps of the page", async () => {
    const [certificates = ""] = blocksOf("Three machines");
    const [install = "", enable = "", use = ""] = blocksOf("Machines with systemd");
    const admin = await network.add("admin", "10.0.0.9");
    admin.run(certificates);
    for (const machine of machines) {
      const { name } = machine;
      machine.run(`ln -sfn ${repository} "$(npm root --global)/cairnlog"`);
      machine.run(install);
      for (const file of ["ca.pem", `${name}.pem`, `${name}-key.pem`]) {
        machine.run(`echo '${admin.run(`cat certs/${file}`)}' > /etc/cairn/certs/${file}`);
      }
      machine.run(enable);
      // The unit's StateDirectory.
      machine.run("install -d -m 700 -o cairn -g cairn /var/lib/cairn");
    }
    const agents = machines.map((machine) => {
      return machine.start(`setpriv --reuid cairn --regid cairn --clear-groups ${command}`);
    });
    await Promise.all(agents.map((agent) => agent.says(/"msg":"serving"/)));
    expect(admin.run(use)).toMatch(/n1 [\s\S]*n2 [\s\S]*n3 /);
  });
});
