// Loaded before the simulator in each of its processes. A worker is killed after its last seed, so it
// saves the functions that it has run whenever it reports a seed.
import { appendFileSync } from "node:fs";
import { Session } from "node:inspector";

const send = process.send?.bind(process);
if (send !== undefined) {
  const session = new Session();
  session.connect();
  session.post("Profiler.enable");
  // Without counts and blocks, V8 optimizes the code as usual.
  session.post("Profiler.startPreciseCoverage", { callCount: false, detailed: false });
  process.send = (...message) => {
    session.post("Profiler.takePreciseCoverage", (error, coverage) => {
      if (error !== null) throw error;
      const lines = coverage.result.flatMap(({ url, functions }) =>
        functions.flatMap(({ ranges: [{ count, startOffset, endOffset }] }) =>
          count > 0 ? `${url} ${startOffset} ${endOffset}\n` : [],
        ),
      );
      appendFileSync(`${process.env.CAIRN_COVERAGE_DIR}/${process.pid}`, lines.join(""));
    });
    return send(...message);
  };
}
