// One record: its row, and its details once the row is opened.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

import { call, download } from "./calls.ts";
import { LetterActions } from "./dead-letters.tsx";
import { linkToRecord, timeText } from "./links.ts";
import type { LetterState, RecordDetails, RecordRow, Shown } from "./model.ts";
import { Text } from "./text.tsx";
import { Action, Problem, Size } from "./widgets.tsx";

const ENDINGS = { json: "json", text: "txt", hex: "bin" };

interface RowProps {
  readonly topic: string;
  readonly topicId: number;
  readonly row: RecordRow;
  /** The table has columns for the errors and states of dead letters or retries. */
  readonly hasErrors: boolean;
  /** Null unless the topic holds retries. */
  readonly retryDelayMs: number | null;
  /** Undefined until it is known, and for a record that has not failed. */
  readonly state: LetterState | undefined;
  readonly isOpen: boolean;
  onToggle(): void;
}

export function Row(props: RowProps): VNode {
  const { row, hasErrors, state, isOpen, onToggle } = props;
  const { partition, offset, timestampMs, key, value, error, bytes } = row;
  // The end of a selection is a click, too.
  const click = () => getSelection()?.isCollapsed !== false && onToggle();
  const press = (event: Event): void => {
    event.stopPropagation();
    onToggle();
  };
  return (
    <>
      <tr class={isOpen ? "record open" : "record"} onClick={click}>
        <td class="partition number">{partition}</td>
        <td class="offset number">
          <button type="button" aria-expanded={isOpen} onClick={press}>
            {offset}
          </button>
        </td>
        <td class="time dim">{timeText(timestampMs)}</td>
        <td class="key">{key !== null && <Bytes shown={key} />}</td>
        <td class="value">
          <Bytes shown={value} />
        </td>
        {hasErrors && (
          <td class={isSettled(state) ? "error dim" : "error bad"}>
            <Text text={error ?? ""} hasLines />
          </td>
        )}
        {hasErrors && <td class={state === "waiting" ? "state" : "state dim"}>{stateOf(props)}</td>}
        <td class="size number dim">
          <Size bytes={bytes} />
        </td>
      </tr>
      {isOpen && (
        <tr class="details">
          <td colSpan={hasErrors ? 8 : 6}>
            <Details {...props} />
          </td>
        </tr>
      )}
    </>
  );
}

function stateOf({ row, retryDelayMs, state }: RowProps): string {
  if (state === undefined) return "";
  if (retryDelayMs === null) return state === "settled" ? "replayed or discarded" : state;
  if (state !== "waiting") return "finished";
  return `due ${timeText(row.timestampMs + retryDelayMs).replace(/\.\d+$/, "")}`;
}

function isSettled(state: RowProps["state"]): boolean {
  return state !== undefined && state !== "waiting";
}

function Details({ topic, topicId, row, retryDelayMs, state }: RowProps): VNode {
  const place = { partition: row.partition, offset: row.offset };
  const [details, setDetails] = useState<RecordDetails | null>(null);
  const [problem, setProblem] = useState("");
  useEffect(() => {
    call("record", { topic, ...place }).then(setDetails, ({ message }) => setProblem(message));
  }, []);
  if (problem !== "") return <Problem text={problem} />;
  if (details === null) return <p class="dim">Reading…</p>;
  const { value } = details;
  const save = (ending: string, format: "value" | "json") => async (): Promise<string> => {
    const name = `${topic}-${place.partition}-${place.offset}.${ending}`;
    await download(name, { topic, records: [place], format });
    return "";
  };
  const copy = async (): Promise<string> => {
    await navigator.clipboard.writeText(new URL(linkToRecord(topic, place), location.href).href);
    return "Copied.";
  };
  return (
    <>
      <div class="bar">
        <Action label="Copy link" work={copy} />
        {value !== null && (
          <Action label="Download value" work={save(ENDINGS[value.kind], "value")} />
        )}
        <Action label="Download record" work={save("jsonl", "json")} />
        {row.error !== null && retryDelayMs === null && (
          <LetterActions
            letter={{ topic, id: topicId, ...place }}
            origin={details.source?.topic ?? null}
            isSettled={isSettled(state)}
          />
        )}
      </div>
      <div class="parts">
        <pre>
          <Bytes shown={value} />
        </pre>
        <Facts timestampMs={row.timestampMs} details={details} />
      </div>
    </>
  );
}

function Facts({ timestampMs, details }: { timestampMs: number; details: RecordDetails }): VNode {
  const { key, headers, source } = details;
  return (
    <dl>
      {source !== null && (
        <>
          <dt>Dead letter of</dt>
          <dd>
            <a href={linkToRecord(source.topic, source)}>
              <Text text={source.topic} />, partition {source.partition}, offset {source.offset}
            </a>
          </dd>
        </>
      )}
      <dt>Time</dt>
      <dd>{timeText(timestampMs)}</dd>
      <dt>Key</dt>
      <dd>{key === null ? <i>none</i> : <Bytes shown={key} />}</dd>
      {headers.rows.map(({ name, value }) => (
        <>
          <dt>
            <code>
              <Text text={name} />:
            </code>
          </dt>
          <dd>
            <Bytes shown={value} />
          </dd>
        </>
      ))}
      {headers.total > headers.rows.length && (
        <dt>and {(headers.total - headers.rows.length).toLocaleString()} more headers</dt>
      )}
    </dl>
  );
}

export function Bytes({ shown }: { shown: Shown | null }): VNode {
  if (shown === null) return <i>null</i>;
  const { kind, text, printable, omittedBytes } = shown;
  return (
    <>
      {printable !== undefined && (
        <code>
          <Text text={printable} />{" "}
        </code>
      )}
      {kind === "hex" && <i>hex </i>}
      {text === "" ? (
        <i>empty</i>
      ) : (
        <code>
          <Text text={text} hasLines />
        </code>
      )}
      {omittedBytes > 0 && <i> and {omittedBytes.toLocaleString()} more bytes</i>}
    </>
  );
}
