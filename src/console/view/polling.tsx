// Keeps an answer of the console's server up to date, and says when it is not.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

import { type ConsoleAnswer, type ConsoleRequest, call, pause, REFRESH_MS } from "./calls.ts";
import { clockText } from "./links.ts";
import type { ConsoleApi } from "./model.ts";
import { Problem } from "./widgets.tsx";

/** An answer is old if no other has followed it for so long. */
const OLD_MS = 4000;

interface Polled<Value> {
  readonly answer: Value | null;
  readonly at: Date | null;
  readonly problem: string;
  readonly isOld: boolean;
}

/**
 * The latest answer, and a notice if the latest call has failed or the answer is old. The style sheet
 * greys the figures that stand after that notice.
 */
export function usePolled<Name extends Exclude<keyof ConsoleApi, "download">>(
  name: Name,
  request: ConsoleRequest<Name>,
): [ConsoleAnswer<Name> | null, VNode] {
  const [{ answer, at, problem, isOld }, setState] = useState<Polled<ConsoleAnswer<Name>>>({
    answer: null,
    at: null,
    problem: "",
    isOld: false,
  });
  useEffect(() => {
    let isShown = true;
    void (async () => {
      for (; isShown; await pause(REFRESH_MS)) {
        if (document.hidden) continue;
        await call(name, request).then(
          (answer) => isShown && setState({ answer, at: new Date(), problem: "", isOld: false }),
          ({ message }: Error) =>
            isShown && setState((last) => ({ ...last, problem: message, isOld: true })),
        );
      }
    })();
    return () => {
      isShown = false;
    };
  }, [name, JSON.stringify(request)]);
  useEffect(() => {
    const timer = setTimeout(() => setState((last) => ({ ...last, isOld: true })), OLD_MS);
    return () => clearTimeout(timer);
  }, [at]);
  const notice = (
    <>
      <Problem text={problem} />
      {isOld && at !== null && (
        <p role="status" class="old">
          Old figures, from {clockText(at)}.
        </p>
      )}
    </>
  );
  return [answer, notice];
}
