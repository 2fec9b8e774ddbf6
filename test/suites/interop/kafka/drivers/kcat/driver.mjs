import { spawn } from "node:child_process";
import { createInterface } from "node:readline";

const [mode, brokers, topic, first, second] = process.argv.slice(2);
const strategy = first === "eager" ? "range" : "cooperative-sticky";
const PRINT = "-u -f %p,%o,%T,%k,%s,%h\\n";
const FLAGS = {
  produce: `-P -t ${topic} -K , -H a=1 -H b=2 -X compression.codec=${first} -X acks=${second}
    -X enable.idempotence=${second === "-1"}`,
  read: `-C -t ${topic} -p 0 -o ${first === "time" ? "s@" : ""}${second} ${PRINT}`,
  group: `${PRINT} -X auto.offset.reset=earliest -X heartbeat.interval.ms=300
    -X auto.commit.interval.ms=200 -X partition.assignment.strategy=${strategy}
    ${second === "NULL" ? "" : `-X group.instance.id=${second}`} -G ${topic} ${topic}`,
};

const kcat = spawn("kcat", ["-b", brokers, "-Z", ...FLAGS[mode].split(/\s+/)]);
kcat.on("close", (code) => process.exit(code ?? 1));
process.on("SIGTERM", () => kcat.kill("SIGKILL"));
createInterface(kcat.stdout).on("line", console.log);
createInterface(kcat.stderr).on("line", (line) => {
  if (/assigned:|incremental assignment/.test(line)) console.log("assigned");
  else console.error(line);
});
for await (const line of createInterface(process.stdin))
  kcat.stdin.write(`${line.replace(/^\d+,/, "").replaceAll("NULL", "")}\n`);
if (mode === "produce") kcat.stdin.end();
else kcat.kill();
