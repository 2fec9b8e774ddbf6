// A command that waits for its cluster says why.

import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { cairn, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();

test("a command says that no member answers, then that none leads, and ends when one does", async () => {
  const addresses = (await findFreePorts(2)).map((port) => `127.0.0.1:${port}`);
  const peers = addresses.map((address, nth) => `n${nth}=${address}`).join();
  const serve = (name: string) =>
    start(
      `agent --node-name ${name} --data-dir ${name} --peers ${peers} --certs-dir certs`.split(" "),
      { cwd },
    );
  await cairn("certs cluster n0=127.0.0.1 n1=127.0.0.1".split(" "), { cwd });
  const command = start(["topics", "list", "--certs-dir", "certs", "--addr", `${addresses[0]}`], {
    cwd,
  });
  await command.says(/waiting: no member answers at 127/);
  serve("n0");
  await command.says(/waiting: the cluster has no leader/);
  serve("n1");
  expect(await command.ended).toMatchObject({ code: 0 });
}, 90_000);
