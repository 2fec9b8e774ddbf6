// The records of a topic: the newest ones as they arrive, or all of them page by page.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

import { call, pause, REFRESH_MS } from "./calls.ts";
import type { RecordPage, RecordQuery, RecordRow, Shown } from "./model.ts";
import { Problem, Search } from "./widgets.tsx";

/** Records that stay on the screen while it follows the topic. */
const FOLLOWED_MAX = 100;

function useRecords({ topic, from, search }: RecordQuery): [RecordPage | null, string] {
  const [page, setPage] = useState<RecordPage | null>(null);
  const [problem, setProblem] = useState("");
  useEffect(() => {
    let isShown = true;
    let next = from;
    let followed: readonly RecordRow[] = [];
    /** Returns whether to read on. */
    const read = async (): Promise<boolean> => {
      const found = await call("records", { topic, from: next, search });
      if (!isShown) return false;
      setProblem("");
      next = found.next;
      if (from !== "newest") {
        if (found.records.length === 0 && !found.isAtEnd) return true;
        setPage(found);
        return false;
      }
      followed = [...found.records.toReversed(), ...followed].slice(0, FOLLOWED_MAX);
      setPage({ ...found, records: followed });
      // More records arrive than the screen shows, so it skips to the newest.
      if (!found.isAtEnd && search === "") [next, followed] = ["newest", []];
      await pause(REFRESH_MS);
      return true;
    };
    const failed = async (error: Error): Promise<boolean> => {
      if (isShown) setProblem(error.message);
      await pause(REFRESH_MS);
      return true;
    };
    setPage(null);
    void (async () => {
      while (isShown && (await read().catch(failed)));
    })();
    return () => {
      isShown = false;
    };
  }, [topic, from, search]);
  return [page, problem];
}

export function Records({ topic }: { topic: string }): VNode {
  const [query, setQuery] = useState<RecordQuery>({ topic, from: "newest", search: "" });
  const [page, problem] = useRecords(query);
  const isFollowing = query.from === "newest";
  const goTo = (from: RecordQuery["from"]) => () => setQuery({ ...query, from });
  return (
    <section>
      <h2>Records</h2>
      <div class="bar">
        <button type="button" aria-pressed={isFollowing} onClick={goTo("newest")}>
          Follow
        </button>
        <button type="button" aria-pressed={!isFollowing} onClick={goTo("oldest")}>
          From the start
        </button>
        <Search
          label="Search records"
          onSearch={(search) => setQuery({ topic, from: "oldest", search })}
        />
        {!isFollowing && page?.isAtEnd === false && (
          <button type="button" onClick={goTo(page.next)}>
            Next page
          </button>
        )}
      </div>
      <Problem text={problem} />
      {page === null && <p class="dim">Reading…</p>}
      {page?.records.length === 0 && <p class="dim">None.</p>}
      <div class="records">
        {page?.records.map((record) => (
          <Item key={`${record.partition}/${record.offset}`} record={record} />
        ))}
      </div>
    </section>
  );
}

function Item({ record }: { record: RecordRow }): VNode {
  const { partition, offset, timestampMs, key, headers, value } = record;
  return (
    <article>
      <div class="dim">
        <div>
          partition {partition}, offset {offset}
        </div>
        <div>{new Date(timestampMs).toLocaleString()}</div>
        {key !== null && (
          <div>
            key: <Bytes shown={key} />
          </div>
        )}
        {headers.map((header) => (
          <div>
            {header.name}: <Bytes shown={header.value} />
          </div>
        ))}
      </div>
      <pre>{value === null ? <i>null</i> : <Bytes shown={value} />}</pre>
    </article>
  );
}

function Bytes({ shown: { kind, text, omittedBytes } }: { shown: Shown }): VNode {
  return (
    <>
      {kind === "hex" && <i>hex </i>}
      <code class={kind}>{text}</code>
      {omittedBytes > 0 && <i> and {omittedBytes.toLocaleString()} more bytes</i>}
    </>
  );
}
