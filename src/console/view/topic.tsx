// The screen of a topic: its records and partitions, and the forms that append, configure and delete.

import type { ComponentChildren, VNode } from "preact";
import { useState } from "preact/hooks";

import { call, callOnce } from "./calls.ts";
import { KeyLookup } from "./key-value.tsx";
import { linkTo, linkToRecord } from "./links.ts";
import type { RecordQuery, TopicDetails } from "./model.ts";
import { usePolled } from "./polling.tsx";
import { Records } from "./records.tsx";
import { Settings } from "./settings.tsx";
import { ask, asWarnings } from "./text.tsx";
import { Transactions } from "./transactions.tsx";
import { Form, type FormFields, numberOf, Offset, Size, Table } from "./widgets.tsx";

export function Topic({ name, query }: { name: string; query: RecordQuery }): VNode {
  const [topic, notice] = usePolled("topic", { name });
  return (
    <>
      {notice}
      {topic === null && <p class="dim loading">Loading…</p>}
      {topic !== null && <Sections key={topic.id} topic={topic} query={query} />}
    </>
  );
}

function Sections({ topic, query }: { topic: TopicDetails; query: RecordQuery }): VNode {
  const { name, partitions, sizes, recordSizes } = topic;
  const [open, notice] = usePolled("transactions", { topic: name });
  return (
    <>
      {topic.settings.cleanup !== "delete" && <KeyLookup topic={name} />}
      <Records details={topic} query={query} isHeld={Boolean(open?.total)} />
      <div class="columns">
        <Append topic={topic} />
        <Settings topic={topic} />
        <section>
          <h2>Partitions</h2>
          <Table<TopicDetails["partitions"][number]>
            rows={partitions}
            columns={{
              Partition: (_, nth) => (
                <a href={linkTo("topics", name, { partition: `${nth}` })}>{nth}</a>
              ),
              "Start offset": ({ startOffset }, nth) => (
                <Offset topic={name} partition={nth} offset={startOffset} />
              ),
              ...(partitions.some((each) => "localStartOffset" in each) && {
                "Local from": ({ localStartOffset, startOffset }, nth) => (
                  <Offset topic={name} partition={nth} offset={localStartOffset ?? startOffset} />
                ),
              }),
              "End offset": ({ endOffset }, nth) => (
                <Offset topic={name} partition={nth} offset={endOffset} />
              ),
              Size: (_, nth) => <Size bytes={recordSizes[nth] ?? null} />,
              "On disk": (_, nth) => <Size bytes={sizes[nth] ?? null} />,
            }}
          />
        </section>
        <Transactions open={open} notice={notice} />
      </div>
    </>
  );
}

function Append({ topic: { name, partitions, settings } }: { topic: TopicDetails }): VNode {
  const [headerCount, setHeaderCount] = useState(0);
  const [isNull, setNull] = useState(false);
  const slots = Array.from({ length: headerCount }, (_, nth) => nth + 1);
  const append = async (field: FormFields): Promise<ComponentChildren> => {
    const [key, partition] = [field("key"), numberOf(field("partition"))];
    const headers = slots
      .map((nth) => ({ name: field(`name${nth}`), value: field(`value${nth}`) }))
      .filter((header) => header.name !== "" || header.value !== "");
    if (headers.some((header) => header.name === "")) throw new Error("A header needs a name.");
    const isCompacted = settings.cleanup !== "delete";
    const effects = isCompacted
      ? await call("effectsOfAppend", { topic: name, partition, key })
      : [];
    const isDeletion = isNull && isCompacted;
    const question = isDeletion
      ? `A null value deletes the key "${key}" from ${name}.`
      : "Append it anyway?";
    if ((isDeletion || effects.length > 0) && !ask(...asWarnings(effects), question)) return "";
    const value = isNull ? null : field("value");
    const place = await callOnce("append", { topic: name, partition, key, value, headers });
    return (
      <a href={linkToRecord(name, place)}>
        Appended to partition {place.partition} at offset {place.offset}.
      </a>
    );
  };
  return (
    <section>
      <h2>Append</h2>
      <Form action="Append record" submit={append}>
        <label class="wide">
          Key <input name="key" />
        </label>
        <label>
          To partition{" "}
          <input
            name="partition"
            type="number"
            min={0}
            max={partitions.length - 1}
            placeholder="by key"
          />
        </label>
        <label class="full">
          Value <textarea name="value" rows={4} disabled={isNull} spellcheck={false} />
        </label>
        {slots.map((nth) => (
          <div class="bar full" key={nth}>
            <input
              class="wide"
              name={`name${nth}`}
              aria-label={`Name of header ${nth}`}
              placeholder="Header"
            />
            <input
              class="wide"
              name={`value${nth}`}
              aria-label={`Text of header ${nth}`}
              placeholder="Text"
            />
          </div>
        ))}
        <button type="button" onClick={() => setHeaderCount(headerCount + 1)}>
          Add header
        </button>
        <label class="check">
          <input type="checkbox" onChange={(event) => setNull(event.currentTarget.checked)} /> Null
          value
        </label>
      </Form>
    </section>
  );
}
