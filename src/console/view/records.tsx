// The records of a topic, one row each, and the controls that choose them. Every choice is a link.

import type { VNode } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

import { download, usePolled } from "./calls.ts";
import { Replay } from "./dead-letters.tsx";
import { absolute, linkTo, timeText } from "./links.ts";
import type { RecordPage, RecordQuery, RecordRow } from "./model.ts";
import { Row } from "./record.tsx";
import { type Feed, isFollowing, useFeed } from "./record-feed.ts";
import { Action, counted, type Fields, Form, Problem, Search } from "./widgets.tsx";

interface Props {
  readonly topic: string;
  readonly partitions: number;
  readonly query: RecordQuery;
}

interface ListProps extends Props {
  /** An open transaction has records in the topic. */
  readonly isHeld: boolean;
  readonly retryDelayMs: number | null;
}

const keyOf = ({ partition, offset }: RecordRow) => `${partition}/${offset}`;

export function Records({ topic, partitions, query, isHeld, retryDelayMs }: ListProps): VNode {
  const [open, setOpen] = useState<readonly string[]>([]);
  useLayoutEffect(() => {
    setOpen(query.offset === undefined ? [] : [`${query.partition ?? 0}/${query.offset}`]);
  }, [JSON.stringify(query)]);
  const feed = useFeed(topic, query, open.length > 0);
  const { page, problem } = feed;
  const isNewestFirst = (query.offset ?? query.from) === undefined;
  const rows = (isNewestFirst ? page?.records.toReversed() : page?.records) ?? [];
  const failed = rows.flatMap(({ partition, offset, error }) =>
    error === null ? [] : { partition, offset },
  );
  const hasErrors = failed.length > 0;
  const [waiting, stateProblem] = usePolled("waiting", { topic, records: failed });
  const toggle = (key: string) =>
    setOpen(open.includes(key) ? open.filter((other) => other !== key) : [...open, key]);
  return (
    <>
      <section>
        <Controls topic={topic} partitions={partitions} query={query} />
        <Problem text={problem || stateProblem} />
        {page?.note && <p role="status">{page.note}</p>}
        {rows.length > 0 && (
          <div class="table records">
            <table>
              <thead>
                <tr>
                  <th class="partition number">Partition</th>
                  <th class="offset number">Offset</th>
                  <th class="time">Time {isNewestFirst ? "↓" : "↑"}</th>
                  <th class="key">Key</th>
                  <th>Value</th>
                  {hasErrors && <th class="error">Error</th>}
                  {hasErrors && <th class="state">State</th>}
                  <th class="size number">Size</th>
                </tr>
              </thead>
              <tbody>
                {rows.map((row) => (
                  <Row
                    key={keyOf(row)}
                    {...{ topic, row, hasErrors, retryDelayMs }}
                    isWaiting={waiting?.[keyOf(row)]}
                    isOpen={open.includes(keyOf(row))}
                    onToggle={() => toggle(keyOf(row))}
                  />
                ))}
              </tbody>
            </table>
          </div>
        )}
        <div class="bar footer">
          <span class="dim wide">
            {summaryOf(feed, query, open.length > 0)}
            {isHeld && " An open transaction holds back some records."}
          </span>
          {page !== null && <Turning topic={topic} query={query} page={page} />}
        </div>
      </section>
      {hasErrors && retryDelayMs === null && <Replay topic={topic} />}
    </>
  );
}

function summaryOf(
  { page, isSearching, problem }: Feed,
  query: RecordQuery,
  hasOpen: boolean,
): string {
  if (page === null) return problem === "" ? "Reading…" : "";
  const count = page.records.length === 0 ? "No records" : counted(page.records.length, "record");
  const among = query.search === undefined ? "" : ` found among ${page.searched.toLocaleString()}`;
  if (isSearching) return `${count}${among}. Searching…`;
  if (!isFollowing(query)) return `${count}${among}${page.isAtEnd ? ", up to the end" : ""}.`;
  return `${count}${among}. ${hasOpen ? "Paused while a record is open." : "Waiting for new ones."}`;
}

function Controls({ topic, partitions, query }: Props): VNode {
  const { partition, search, offset, from = "" } = query;
  const time = from.includes("T") ? from : undefined;
  const go = (place: RecordQuery): void => {
    location.hash = linkTo("topics", topic, { partition, ...place, search });
  };
  const goToText = async (field: Fields): Promise<string> => {
    const text = absolute(field("place").trim());
    go(/^\d+$/.test(text) ? { offset: text } : { from: text });
    return "";
  };
  // A cursor has offsets for the partitions that were chosen before, so it cannot be kept.
  const choose = (chosen: string): void => {
    if (offset !== undefined && chosen !== "") go({ partition: chosen, offset });
    else go({ partition: chosen, from: isFollowing(query) ? undefined : (time ?? "begin") });
  };
  const find = (text: string): void => {
    const link = linkTo("topics", topic, { partition, from: time ?? "begin", search: text });
    // Only the first key press adds to the browser's history.
    history[search === undefined ? "pushState" : "replaceState"](null, "", link);
    dispatchEvent(new HashChangeEvent("hashchange"));
  };
  const place = offset ?? (time === undefined ? "" : timeText(Date.parse(time)));
  return (
    <div class="bar">
      <select
        aria-label="Partition"
        value={partition ?? ""}
        onChange={(event) => choose(event.currentTarget.value)}
      >
        <option value="">All partitions</option>
        {Array.from({ length: partitions }, (_, nth) => (
          <option value={nth}>Partition {nth}</option>
        ))}
      </select>
      <button type="button" aria-pressed={isFollowing(query)} onClick={() => go({})}>
        Follow
      </button>
      <button type="button" aria-pressed={from === "begin"} onClick={() => go({ from: "begin" })}>
        From the start
      </button>
      <Form action="Go" submit={goToText}>
        <input
          key={place}
          name="place"
          class="place"
          aria-label="Offset or time"
          placeholder="Offset, 2026-01-31 12:00 or 10m"
          defaultValue={place}
          required
        />
      </Form>
      <Search label="Search records" text={search ?? ""} onSearch={find} />
    </div>
  );
}

function Turning({ topic, query, page }: Omit<Props, "partitions"> & { page: RecordPage }): VNode {
  const { partition, search } = query;
  const turn = (place: RecordQuery) => () => {
    location.hash = linkTo("topics", topic, { partition, ...place, search });
  };
  const save = async (): Promise<string> => {
    const records = page.records.map((row) => ({ partition: row.partition, offset: row.offset }));
    await download(`${topic}.jsonl`, { topic, records, format: "json" });
    return "";
  };
  return (
    <>
      <button
        type="button"
        disabled={page.older === null}
        onClick={turn({ before: page.older ?? "" })}
      >
        Older
      </button>
      <button
        type="button"
        disabled={page.isAtEnd || isFollowing(query)}
        onClick={turn({ from: page.next })}
      >
        Newer
      </button>
      {page.records.length > 0 && <Action label="Download list" work={save} />}
    </>
  );
}
