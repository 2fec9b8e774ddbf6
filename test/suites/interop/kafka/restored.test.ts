// Kafka's clients read across the gap that a restore leaves in a partition's offsets.

import { expect, onTestFinished, test } from "vitest";
import { Running, useFolder, useProgram } from "../../e2e/program.ts";
import { LoneNode, numbered } from "../../e2e/storage/lone-node.ts";
import { requireDriver } from "./cluster.ts";

useProgram();
const cwd = useFolder();
const PATIENCE = { timeout: 60_000 };

const PYTHON = ["python", "kafka-python", "kafka-python-2.0", "aiokafka"];

test.for(["kafkajs", "kcat", "platformatic", "java", "franz", "sarama", "kafka-go", ...PYTHON])(
  "%s reads across the gap of a restore",
  { timeout: 300_000 },
  async (name, { skip }) => {
    const program = requireDriver(name, skip);
    const node = await LoneNode.start(cwd, name);
    const consume = (mode: string, topic: string, ...rest: string[]) => {
      const running = new Running(program, [mode, node.broker, topic, ...rest], { openInput: "" });
      onTestFinished(() => void running.child.kill());
      return () => [...running.output.matchAll(/^0,\d+,\d+,([^,]*),/gm)].map(([, key]) => key);
    };
    // A driver's group has the name of its topic.
    const topics = ["whole", "ahead", "behind", "done"];
    for (const topic of topics) {
      await node.client.createTopic(topic);
      await node.append(topic, "saved", 10);
    }
    await node.ask("groups reset behind --topic behind --to 4 --create --yes");
    await node.ask("groups reset done --topic done --to 10 --create --yes");
    await node.ask(`backup --to ${name}-backup`);
    for (const topic of topics) await node.append(topic, "lost", 5);
    await node.restore(`${name}-backup`, `${name}-restored`);

    const [saved, fresh] = [numbered("saved", 10), numbered("new", 8)];
    // These three wait at the gap before a record follows it.
    const whole = consume("read", "whole", "offset", "0");
    const behind = consume("group", "behind", "eager", "NULL");
    const done = consume("group", "done", "eager", "NULL");
    await expect.poll(whole, PATIENCE).toEqual(saved);
    await expect.poll(behind, PATIENCE).toEqual(saved.slice(4));
    // kafkajs and franz-go commit nothing for a marker, so the leader does it for them.
    for (const group of ["behind", "done"])
      await expect.poll(() => node.findLags(group), PATIENCE).toEqual([0]);

    for (const topic of topics) await node.append(topic, "new", 8);
    await expect.poll(consume("read", "ahead", "offset", "15"), PATIENCE).toEqual(fresh);
    await expect.poll(whole, PATIENCE).toEqual([...saved, ...fresh]);
    await expect.poll(behind, PATIENCE).toEqual([...saved.slice(4), ...fresh]);
    await expect.poll(done, PATIENCE).toEqual(fresh);
  },
);
