// The extra duties of the first run, which has no faults. It makes sure that the program uses this
// cluster and can be killed, and it learns the program's habits.

import { describePoint, type Point } from "./faults.ts";
import type { Habits } from "./habits.ts";
import type { Judgement } from "./judge.ts";
import { checkMarks } from "./marks.ts";
import { InvalidTest, limitMsOf } from "./options.ts";
import type { Stage } from "./stage.ts";
import type { Instance, Supervisor } from "./supervisor.ts";
import { seconds, until } from "./waiting.ts";

export interface WorkEnd extends Pick<Habits, "isWorkTimed"> {
  readonly doneAt: number;
}

/** Waits until the program has connected and reached a point, or has failed after connecting. */
export async function awaitWork(
  stage: Stage,
  supervisor: Supervisor,
  instance: Instance,
): Promise<void> {
  const { patienceMs } = stage.options;
  const { proxy, command } = instance;
  const hasEnded = (): boolean => instance.state === "ended";
  const waitFor = async (condition: () => boolean): Promise<boolean> =>
    (await until(patienceMs, () => condition() || hasEnded(), stage.signal)) && condition();
  if (!(await waitFor(() => proxy.view.hasConnected))) {
    const lines = [
      hasEnded()
        ? `the program has exited with ${await command.exited}, and has not connected to the test's cluster`
        : `the program has not connected to the test's cluster in ${seconds(patienceMs)}; if it only starts slowly, raise --patience`,
      "It must use $KAFKA_BOOTSTRAP_SERVERS, without TLS or a password.",
      "Unless its output shows another cause, it may have used its usual cluster. So it is not run again.",
    ];
    throw new InvalidTest("not-connected", lines, command.lastLines());
  }
  const hasRecords = (): boolean => supervisor.visits.points.some(({ at }) => at !== "mark");
  if ((await waitFor(hasRecords)) || supervisor.hasGivenUp) return;
  const lines = [
    "the program has connected, but has neither received nor sent a record",
    "--setup must append its input through $KAFKA_BOOTSTRAP_SERVERS.",
    "The program must not log in with SASL. If it is only slow, raise --patience.",
  ];
  throw new InvalidTest("proves-nothing", lines, command.lastLines());
}

/** Estimates when the work is done, by repeating the check. The cluster cannot see that moment. */
export async function timeWork(stage: Stage, instance: Instance): Promise<WorkEnd> {
  const { options, story } = stage;
  const begunAt = performance.now();
  for (let failedAt = begunAt; ; ) {
    const hasPassed = (await stage.check()) === null;
    const now = performance.now();
    if (hasPassed) return { doneAt: (failedAt + now) / 2, isWorkTimed: failedAt > begunAt };
    const isOverdue = now - begunAt > limitMsOf(options) || story.silenceMs > options.patienceMs;
    if (isOverdue || instance.state === "ended") return { doneAt: now, isWorkTimed: true };
    failedAt = now;
    await stage.sleep((now - begunAt) / 20);
  }
}

/** Ends the program after a run that has passed, and returns its habits. */
export async function learnHabits(
  stage: Stage,
  supervisor: Supervisor,
  { program }: Judgement,
  { doneAt, isWorkTimed }: WorkEnd,
): Promise<Habits> {
  const { visits, live, instances } = supervisor;
  checkMarks(visits.points);
  if (program === "restless") {
    const last = visits.last as Point;
    throw new InvalidTest("never-rests", [
      `the program never rests, so no run can tell that it is done; it was last seen ${describePoint(last)}`,
      last.at === "mark"
        ? "Move that mark to where the program has work."
        : `If that is only a sign of life, add: --ignore-topic ${last.site}`,
    ]);
  }
  const { joined, consumed } = (instances[0] as Instance).proxy.view;
  const hasOffsets = consumed.size > 0 && !(await stage.cluster.hasLag(consumed));
  const habits = visits.habits(doneAt, {
    isJob: live.length === 0,
    groups: joined.size,
    isWorkTimed,
    hasOffsets,
  });
  for (const instance of live) await supervisor.end(instance);
  return habits;
}
