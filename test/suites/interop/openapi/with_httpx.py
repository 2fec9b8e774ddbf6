"""Calls each operation with the client that openapi-python-client makes. Arguments: URL TOPIC."""

import io
import json
import sys

from client import Client
from client.api.default import (
    append_records,
    append_to_default,
    append_values,
    get_open_api,
    list_topics,
    read_default_record,
    read_default_records,
    read_record,
    read_records,
)
from client.models import AppendBody, Format, HeaderToAppend, RecordToAppend
from client.types import File

url, topic = sys.argv[1:]
client = Client(base_url=url)
as_json = {"client": client, "format_": Format.JSON}
as_text = {"client": client, "format_": Format.TEXT}


def show(*records):
    return [[record.offset, record.timestamp_ms, record.value] for record in records]


order = RecordToAppend(value={"id": 17}, headers=[HeaderToAppend(name="empty")], created_ms=1_800_000_000_000)
batch = AppendBody(records=[order, RecordToAppend(is_null=True)])
first = append_records.sync(topic, body=batch, **as_json).records[0].offset
body = File(payload=io.BytesIO(sys.stdin.buffer.read()))
value = append_values.sync(topic, client=client, body=body, keep_headers="Idempotency-Key", idempotency_key="k")
listed = read_records.sync(topic, from_=first, **as_json)
topics = {each.name: each for each in list_topics.sync(client=client).topics}
offset = append_to_default.sync(body=AppendBody(record=RecordToAppend(value=topic)), **as_text).offset

seen = {
    "appendRecords": first,
    "appendValues": value.offset,
    "readRecords": [show(*listed.records), listed.next_offset],
    "readRecord": show(read_record.sync(topic, first, **as_json).record),
    "listTopics": topics[topic].partitions[0].end_offset,
    "appendToDefault": offset,
    "readDefaultRecord": show(read_default_record.sync(offset, **as_text).record),
    "readDefaultRecords": show(*read_default_records.sync(from_=offset, **as_text).records),
    "getOpenApi": get_open_api.sync(client=client)["openapi"],
    "failure": read_record.sync("absent", 0, client=client).error.reason,
}
print(json.dumps(seen))
