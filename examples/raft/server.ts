// Runs the counter with a real file, and HTTP on loopback. A member's id is its port:
//
//   node examples/raft/server.ts 8501 8501.log 8501 8502 8503      (and so for 8502 and 8503)
//   curl localhost:8501 --json '{"add":5}'                         (a follower names the leader)
//   curl localhost:8502 --json '{"get":true}'
//
// A later member gets no list. Add it on the leader as a learner, and then as a voter:
//
//   node examples/raft/server.ts 8504 8504.log
//   curl localhost:8501 --json '{"members":{"voters":["8501","8502","8503"],"learners":["8504"]}}'

import { existsSync, readFileSync } from "node:fs";
import { appendFile, open, rename, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { dirname } from "node:path";
import { buffer, json } from "node:stream/consumers";
import type { RaftFileWrite } from "cairnlog/raft";

import { CounterHost, type Request } from "./host.ts";

const [id = "", file = "", ...voters] = process.argv.slice(2);
let writes = Promise.resolve();
let timer: NodeJS.Timeout | undefined;

async function store({ bytes, replacesFile }: RaftFileWrite): Promise<void> {
  if (!replacesFile) return appendFile(file, bytes, { flush: true });
  await writeFile(`${file}.new`, bytes, { flush: true });
  await rename(`${file}.new`, file);
  await using folder = await open(dirname(file));
  await folder.sync();
}

const host = new CounterHost(id, voters, existsSync(file) ? readFileSync(file) : null, {
  now: () => performance.now(),
  write(write, done) {
    // A failed write ends the process, because the disk may have lost what it was given.
    writes = writes.then(() => store(write)).then(() => run(done));
  },
  send(to, body) {
    const options = { method: "PUT", body: Buffer.from(body), signal: AbortSignal.timeout(5000) };
    // Raft repeats what is lost.
    fetch(`http://127.0.0.1:${to}`, options).catch(() => undefined);
  },
});

/** Each call of the host may move its deadline. */
function run(call: () => void): void {
  call();
  clearTimeout(timer);
  const waitMs = Math.min(host.member.deadlineMs - performance.now(), 60_000);
  timer = setTimeout(() => run(() => host.tick()), Math.max(1, waitMs));
}

createServer(async (request, response) => {
  if (request.method === "PUT") {
    const bytes = await buffer(request).catch(() => null);
    if (bytes !== null) run(() => host.receive(bytes));
    response.writeHead(204).end();
    return;
  }
  const asked = await json(request).catch(() => null);
  if (!isRequest(asked)) response.writeHead(400).end("expected add, get or members\n");
  else run(() => host.request(asked, (reply) => response.end(`${JSON.stringify(reply)}\n`)));
}).listen(Number(id), "127.0.0.1", () => run(() => console.log(`${id} listens`)));

function isRequest(asked: unknown): asked is Request {
  const { add, get, members } = Object(asked);
  if (add !== undefined) return Number.isFinite(add);
  if (members === undefined) return get === true;
  const isIds = (ids: unknown) =>
    Array.isArray(ids) && ids.every((id) => /^\d+$/.test(id) && typeof id === "string");
  return isIds(members?.voters) && isIds(members.learners ?? []);
}
