// Answers "what is this key's value?" for a compacted topic, whose list also shows replaced values.

import type { VNode } from "preact";
import { useState } from "preact/hooks";

import { call } from "./calls.ts";
import { linkToRecord, timeText } from "./links.ts";
import type { KeyValue } from "./model.ts";
import { Bytes } from "./record.tsx";
import { asWarnings, Text } from "./text.tsx";
import { Form, type FormFields } from "./widgets.tsx";

export function KeyLookup({ topic }: { topic: string }): VNode {
  const [answer, setAnswer] = useState<(KeyValue & { key: string }) | null>(null);
  const lookUp = async (field: FormFields): Promise<string> => {
    const key = field("key");
    setAnswer(null);
    setAnswer({ ...(await call("keyValue", { topic, key })), key });
    return "";
  };
  return (
    <section class="lookup">
      <Form action="Show value" submit={lookUp}>
        <label class="wide">
          Current value of the key <input name="key" required />
        </label>
      </Form>
      {answer !== null && <Answer topic={topic} answer={answer} />}
    </section>
  );
}

const VERDICTS = { found: "was set", deleted: "was deleted", missing: "has no value." };

function Answer({ topic, answer }: { topic: string; answer: KeyValue & { key: string } }): VNode {
  const { key, state, record, warnings } = answer;
  return (
    <div aria-live="polite">
      <p class="wrap">
        <code>
          <Text text={key} />
        </code>{" "}
        {VERDICTS[state]}{" "}
        {record !== null && (
          <a href={linkToRecord(topic, record)}>
            at {timeText(record.timestampMs)}, partition {record.partition}, offset {record.offset}
          </a>
        )}
      </p>
      {state === "found" && (
        <div class="parts">
          <pre>
            <Bytes shown={record?.value ?? null} />
          </pre>
        </div>
      )}
      {asWarnings(warnings).map((warning) => (
        <p role="status">
          <Text text={warning} />
        </p>
      ))}
    </div>
  );
}
