// The records of a topic, one row each, and the controls that choose them. Every choice is a link.

import type { VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";

import { download } from "./calls.ts";
import { Replay } from "./dead-letters.tsx";
import { linkTo, parseTime, requireTime, timeText } from "./links.ts";
import type { RecordPage, RecordQuery, RecordRow, TopicDetails } from "./model.ts";
import { usePolled } from "./polling.tsx";
import { Row } from "./record.tsx";
import { type Feed, isFollowing, useFeed } from "./record-feed.ts";
import { Action, Button, counted, Form, type FormFields, Problem, Search } from "./widgets.tsx";

interface Props {
  readonly topic: string;
  readonly partitions: number;
  readonly query: RecordQuery;
}

interface ListProps {
  readonly details: TopicDetails;
  readonly query: RecordQuery;
  /** An open transaction has records in the topic. */
  readonly isHeld: boolean;
}

const keyOf = ({ partition, offset }: RecordRow) => `${partition}/${offset}`;

/** Leaves out what retention or a trim has deleted since it was read. Partitions are merged by time. */
function arrange(page: RecordPage, { partitions }: TopicDetails, isMerged: boolean): RecordPage {
  const records = page.records.filter(
    ({ partition, offset }) => offset >= (partitions[partition]?.startOffset ?? 0),
  );
  return {
    ...page,
    records: isMerged ? records.sort((a, b) => a.timestampMs - b.timestampMs) : records,
  };
}

export function Records({ details, query, isHeld }: ListProps): VNode {
  const { name: topic, id: topicId, partitions, retryDelayMs } = details;
  const [open, setOpen] = useState<readonly string[]>([]);
  useLayoutEffect(() => {
    setOpen(query.offset === undefined ? [] : [`${query.partition ?? 0}/${query.offset}`]);
  }, [JSON.stringify(query)]);
  const feed = useFeed(topic, query, open.length > 0);
  const isMerged = query.partition === undefined && partitions.length > 1;
  const page = feed.page && arrange(feed.page, details, isMerged);
  const isNewestFirst = (query.offset ?? query.from) === undefined;
  const rows = (isNewestFirst ? page?.records.toReversed() : page?.records) ?? [];
  const failed = rows.flatMap(({ partition, offset, error }) =>
    error === null ? [] : { partition, offset },
  );
  const hasErrors = failed.length > 0;
  const [states, notice] = usePolled("states", { topic, records: failed });
  const toggle = (key: string) =>
    setOpen(open.includes(key) ? open.filter((other) => other !== key) : [...open, key]);
  return (
    <>
      <section>
        <Controls topic={topic} partitions={partitions.length} query={query} />
        <Problem text={feed.problem} />
        {hasErrors && notice}
        {page?.note && <p role="status">{page.note}</p>}
        {rows.length > 0 && (
          <div class="table records">
            <table>
              <Titles {...{ hasErrors, isMerged, isNewestFirst }} />
              <tbody>
                {rows.map((row) => (
                  <Row
                    key={keyOf(row)}
                    {...{ topic, topicId, row, hasErrors, retryDelayMs }}
                    state={states?.[keyOf(row)]}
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
            {summaryOf({ ...feed, page }, query, open.length > 0)}
            {isHeld && " An open transaction holds back some records."}
          </span>
          <Turning topic={topic} query={query} page={page} />
        </div>
      </section>
      {hasErrors && retryDelayMs === null && <Replay topic={topic} />}
    </>
  );
}

/** The table's head, with an arrow at the column that the rows are sorted by. */
function Titles(props: Record<"hasErrors" | "isMerged" | "isNewestFirst", boolean>): VNode {
  const arrow = props.isNewestFirst ? " ↓" : " ↑";
  return (
    <thead>
      <tr>
        <th class="partition number">Partition</th>
        <th class="offset number">Offset{!props.isMerged && arrow}</th>
        <th class="time">Time{props.isMerged && arrow}</th>
        <th class="key">Key</th>
        <th>Value</th>
        {props.hasErrors && <th class="error">Error</th>}
        {props.hasErrors && <th class="state">State</th>}
        <th class="size number">Size</th>
      </tr>
    </thead>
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
  if (problem !== "") return `${count}${among}. There may be newer ones.`;
  return `${count}${among}. ${hasOpen ? "Paused while a record is open." : "Waiting for new ones."}`;
}

function Controls({ topic, partitions, query }: Props): VNode {
  const { partition, search, offset, from = "" } = query;
  const time = from.includes("T") ? from : undefined;
  const go = (place: RecordQuery): void => {
    location.hash = linkTo("topics", topic, { partition, ...place, search });
  };
  const goToText = async (field: FormFields): Promise<string> => {
    const text = field("place").trim();
    if (/^\d+$/.test(text)) go({ offset: text });
    else if (text === "begin") go({ from: text });
    else go({ from: requireTime(text, "an offset").toISOString() });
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
  const timeMs = parseTime(time ?? "");
  const place = offset ?? (Number.isNaN(timeMs) ? (time ?? "") : timeText(timeMs));
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (input.current !== null) input.current.value = place;
  }, [place]);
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
          ref={input}
          name="place"
          class="place"
          aria-label="Offset or time"
          placeholder="Offset, 2026-01-31 12:00 or 10m"
          required
        />
      </Form>
      <Search label="Search records" text={search ?? ""} onSearch={find} />
    </div>
  );
}

function Turning({
  topic,
  query,
  page,
}: Omit<Props, "partitions"> & { page: Feed["page"] }): VNode {
  const { partition, search } = query;
  const turn = (place: RecordQuery) => () => {
    location.hash = linkTo("topics", topic, { partition, ...place, search });
  };
  const save = async (): Promise<string> => {
    const records = page?.records.map(({ partition, offset }) => ({ partition, offset })) ?? [];
    await download(`${topic}.jsonl`, { topic, records, format: "json" });
    return "";
  };
  return (
    <>
      <Button
        label="Older"
        isDisabled={!page?.older}
        onPress={turn({ before: page?.older ?? "" })}
      />
      <Button
        label="Newer"
        isDisabled={page === null || page.isAtEnd || isFollowing(query)}
        onPress={turn({ from: page?.next })}
      />
      <Action label="Download list" isDisabled={!page?.records.length} work={save} />
    </>
  );
}
