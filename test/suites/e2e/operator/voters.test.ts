// `cairn admin` and `cairn leave` refuse or ask before a change of the voters that would stop clients later.

import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { cairn, start, useFolder, useProgram } from "../program.ts";

useProgram();
const cwd = useFolder();

test("a voter needs the Kafka listeners of the others, and the third one goes only with consent", async () => {
  const ports = await findFreePorts(6);
  const addressAt = (nth: number) => `127.0.0.1:${ports[nth]}`;
  const peers = [0, 1, 2].map((nth) => `n${nth}=${addressAt(nth)}`);
  const serve = async (nth: number, hasKafka: boolean) => {
    const own = `--node-name n${nth} --data-dir n${nth} --peers ${nth === 0 ? peers[0] : peers}`;
    const kafka = hasKafka ? ` --kafka-listeners SSL://${addressAt(3 + nth)}` : "";
    const agent = start(`agent --certs-dir certs ${own}${kafka}`.split(" "), { cwd });
    await agent.says(nth === 0 ? /became-leader/ : /"serving"/);
    return async () => {
      agent.child.kill();
      await agent.ended;
    };
  };
  const expectEnd = async (line: string, code: number, text = "") => {
    const ended = await cairn(`admin ${line} --certs-dir certs --addr ${addressAt(0)}`.split(" "), {
      cwd,
    });
    expect([ended.code, ended.stderr]).toEqual([code, expect.stringContaining(text)]);
  };
  await cairn("certs cluster n0=127.0.0.1 n1=127.0.0.1 n2=127.0.0.1".split(" "), { cwd });
  const stops = [await serve(0, true), await serve(1, true)];
  const stopLacking = await serve(2, false);
  await expectEnd(`add n1 ${addressAt(1)}`, 0);
  await expectEnd(`add n2 ${addressAt(2)}`, 1, "n2 lacks Kafka listeners");
  await expectEnd(`replace n1 n2 ${addressAt(2)}`, 1, "n2 lacks Kafka listeners");
  await expectEnd(`add n2 ${addressAt(2)} --learner`, 0);
  await expectEnd("promote n2", 1, "n2 lacks Kafka listeners");
  await stopLacking();
  const stopThird = await serve(2, true);
  await expectEnd("promote n2", 0);

  await expectEnd("remove n2", 64, "stops if n0 or n1 fails");
  await expectEnd("demote n2", 64, "confirm with --yes");
  const left = await cairn(`leave n2 --certs-dir certs --addr ${addressAt(0)}`.split(" "), { cwd });
  expect([left.code, left.stderr]).toEqual([
    64,
    expect.stringContaining("stops if n0 or n1 fails"),
  ]);
  // Without gossip it could not finish, so it must not begin.
  const forced = await cairn(`leave n2 --yes --certs-dir certs --addr ${addressAt(0)}`.split(" "), {
    cwd,
  });
  expect([forced.code, forced.stderr]).toEqual([1, expect.stringContaining("admin remove n2")]);
  await expectEnd("demote n2", 64, "confirm with --yes");
  await stopThird();
  await expectEnd("remove n2", 0);
  await expectEnd("demote n1 --yes", 0);
  await expectEnd("remove n1", 0);
  for (const stop of stops) await stop();
}, 180_000);
