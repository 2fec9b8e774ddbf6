// What an operator sees of failed records on a real agent, and the commands for a single letter.

import path from "node:path";
import { expect, test } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { connect } from "../../../../src/client/client.ts";
import { cairn, start, useFolder, useProgram } from "../program.ts";

useProgram();
const folder = useFolder();

test("metrics count retries and letters apart from lag, until the letters are settled", async () => {
  const [port, metricsPort] = await findFreePorts(2);
  const [address, metrics] = [`127.0.0.1:${port}`, `127.0.0.1:${metricsPort}`];
  await start([
    ...["agent", "--node-name", "n1", "--bootstrap", "--data-dir", path.join(folder, "data")],
    ...["--allow-everyone", "--rpc-port", `${port}`, "--metrics-addr", metrics],
  ]).says(/"serving"/);
  await using client = connect({ addresses: [address] });
  await client.createTopic("jobs");
  await client.topic("jobs").append(["dead", "dead", "later", "end"].map((value) => ({ value })));
  const stop = new AbortController();
  await client
    .group("g")
    .work(
      "jobs",
      (record) => (record.text() === "end" ? stop.abort() : Promise.reject(record.text())),
      {
        retries: 0,
        retryDelaysMs: [3_600_000],
        deadLetter: "dead",
        signal: stop.signal,
        isRetryable: (error) => error === "later",
        onError() {},
      },
    );
  const counts = async () =>
    (await (await fetch(`http://${metrics}/metrics`)).text())
      .match(/^cairn_(dead|group_behind|group_waiting(?!.*retry-0s)).*/gm)
      ?.sort();
  expect(await counts()).toEqual([
    'cairn_dead_letters_waiting{topic="dead"} 2',
    'cairn_group_behind_records{group="g",topic="jobs"} 0',
    // The retry, and the marker of its transaction.
    'cairn_group_waiting_retries{group="g",topic="g.retry-1h.jobs"} 2',
  ]);

  const run = (words: string) =>
    cairn([...words.split(" "), "--plaintext", "--addr", address], { cwd: folder });
  const topics = (words: string) => run(`topics ${words}`);
  expect((await topics("replay dead --limit 1 --dry-run")).stdout).toBe(
    "would replay 1 dead letter to g.retry-0s.jobs\nwould leave 1 dead letter waiting\n",
  );
  expect((await topics("delete dead")).stderr).toMatch(/deletes 2 waiting dead letters.*--yes/s);
  for (const words of [
    "topics delete jobs",
    "groups delete g",
    "groups reset g --topic jobs --to latest --yes",
    "admin trim 1 --topic jobs --yes",
  ])
    expect((await run(words)).stderr).toMatch(/^warning: g.retry-1h.jobs keeps 1 waiting retry/m);
  expect((await topics("discard dead 0")).stderr).toContain("--yes");
  expect(await topics("retry dead 1")).toMatchObject({
    stdout: "the dead letter 1 of dead/0 was replayed\n",
  });
  expect((await topics("discard dead 0 --yes --json")).stdout).toBe('{"discarded":true}\n');
  expect(await counts()).toContain('cairn_dead_letters_waiting{topic="dead"} 0');

  await client.createTopic("gone.retry-1ms.jobs");
  await client.topic("gone.retry-1ms.jobs").append([{ value: "stranded" }]);
  const overdue = async () =>
    (await (await fetch(`http://${metrics}/metrics`)).text()).match(
      /^cairn_group_overdue(?!.*retry-0s).*/gm,
    );
  await expect
    .poll(overdue, { timeout: 30_000 })
    .toEqual([
      'cairn_group_overdue_retries{group="g",topic="g.retry-1h.jobs"} 0',
      'cairn_group_overdue_retries{group="",topic="gone.retry-1ms.jobs"} 1',
    ]);
});
