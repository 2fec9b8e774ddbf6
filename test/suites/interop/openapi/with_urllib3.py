"""Calls each operation with the client that OpenAPI Generator makes for Python. Arguments: URL TOPIC."""

import json
import sys

import client as api

url, topic = sys.argv[1:]
client = api.DefaultApi(api.ApiClient(api.Configuration(host=url)))
accept = "application/json"


def show(*records):
    return [[record.offset, record.timestamp_ms, record.value] for record in records]


def find_reason():
    try:
        client.read_record("absent", 0)
    except api.ApiException as error:
        return json.loads(error.body)["error"]["reason"]


order = api.RecordToAppend(value={"id": 17}, headers=[api.HeaderToAppend(name="empty")], created_ms=1_800_000_000_000)
batch = api.AppendBody(records=[order, api.RecordToAppend(is_null=True)])
first = client.append_records(topic, api.Format.JSON, batch).records[0].offset
value = client.append_values(topic, sys.stdin.buffer.read(), keep_headers="Idempotency-Key", idempotency_key="k")
listed = client.read_records(topic, accept, var_from=first, format=api.Format.JSON)
topics = {each.name: each for each in client.list_topics().topics}
offset = client.append_to_default(api.AppendBody(record=api.RecordToAppend(value=topic)), format=api.Format.TEXT).offset

seen = {
    "appendRecords": first,
    "appendValues": value.offset,
    "readRecords": [show(*listed.records), listed.next_offset],
    "readRecord": show(client.read_record(topic, first, format=api.Format.JSON).record),
    "listTopics": topics[topic].partitions[0].end_offset,
    "appendToDefault": offset,
    "readDefaultRecord": show(client.read_default_record(offset, format=api.Format.TEXT).record),
    "readDefaultRecords": show(*client.read_default_records(accept, var_from=offset, format=api.Format.TEXT).records),
    "getOpenApi": client.get_open_api()["openapi"],
    "failure": find_reason(),
}
print(json.dumps(seen))
