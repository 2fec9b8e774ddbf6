"""python moved-data.py STEP BROKERS: the topics and groups of mirror-maker.test.ts."""

import sys
import time
import zlib

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

CLIENT = {"bootstrap.servers": sys.argv[2]}
COMPACTED = {"cleanup.policy": "compact", "segment.ms": "1000", "max.compaction.lag.ms": "1000"}
TOPICS = {"orders": {"retention.ms": "86400000"}, "users": COMPACTED, "refunds": {}, "payments": {}, "ledger": {}, "stock.replica": {}}
GROUPS = {"connect-sink": ("orders", 70), "cache": ("users", 170), "mailer": ("refunds", 100), "books": ("payments", 15), "done": ("ledger", 100)}
admin = AdminClient(CLIENT)


def wait(futures: dict) -> list:
    return [future.result() for future in futures.values()]


def write(topic: str, records: list[dict], producer: Producer | None = None) -> None:
    if producer is None:
        producer = Producer({**CLIENT, "compression.type": "gzip", "message.max.bytes": 5_000_000})
    errors = []
    for record in records:
        producer.produce(topic, partition=0, on_delivery=lambda error, _: errors.append(error), **record)
    assert producer.flush(120) == 0 and not any(errors), errors


def numbered(count: int, **more: object) -> list[dict]:
    return [{"key": str(n % 50), "value": str(n), **more} for n in range(count)]


def partitions_of(topic: str) -> int:
    return 3 if topic == "orders" else 1


def read(topic: str, group: str = "none", reset: str = "earliest") -> list[tuple]:
    consumer = Consumer({**CLIENT, "group.id": group, "auto.offset.reset": reset, "enable.auto.commit": False, "enable.partition.eof": True})
    records = []
    for partition in range(partitions_of(topic)):
        consumer.assign([TopicPartition(topic, partition)])
        while (each := consumer.poll(120)).error() is None:
            records.append((partition, each.key(), each.value() and zlib.crc32(each.value()), each.headers(), each.timestamp()))
        assert each.error().code() == KafkaError._PARTITION_EOF, each.error()
    consumer.close()
    return records


def transactional() -> Producer:
    producer = Producer({**CLIENT, "transactional.id": "payer", "transaction.timeout.ms": 600_000})
    producer.init_transactions()
    return producer


def fill() -> None:
    is_cairn = "default" in admin.list_topics(timeout=60).topics
    # Cairn keeps old records by default.
    topics = TOPICS if is_cairn else {**TOPICS, "ledger": {"retention.ms": "-1"}}
    wait(admin.create_topics([NewTopic(name, partitions_of(name), config=config) for name, config in topics.items()]))
    write("users", numbered(200) + [{"key": "7"}])
    write("ledger", numbered(100, timestamp=int(time.time() - 30 * 86400) * 1000))
    write("stock.replica", [{"value": "word " * 400_000}])
    for topic, start in [("orders", 40), ("refunds", 100)]:
        write(topic, numbered(100))
        wait(admin.delete_records([TopicPartition(topic, 0, start)]))
    producer = transactional()
    for end in [producer.commit_transaction, producer.abort_transaction, producer.commit_transaction]:
        producer.begin_transaction()
        write("payments", numbered(10), producer)
        end()
    for group, (topic, offset) in GROUPS.items():
        consumer = Consumer({**CLIENT, "group.id": group})
        consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)
        consumer.close()
    time.sleep(2)
    write("users", [{"key": "last", "value": "ends the segment"}])
    deadline = time.monotonic() + 180
    while not is_cairn and len(read("users")) > 51:
        assert time.monotonic() < deadline, "the topic was not compacted"
        time.sleep(2)


def show() -> None:
    """All records, and those that each group would get."""
    for topic in TOPICS:
        records = read(topic)
        if topic == "users":
            # Each side compacts at its own time.
            records = sorted({each[1]: each for each in records}.values())
        print(topic, *records, sep="\n")
    for group, (topic, _) in GROUPS.items():
        print(group, *(each for each in read(topic, group) if each[0] == 0), sep="\n")


def spoil() -> None:
    write("refunds", numbered(1))
    write("users", [{"key": "1"}])
    wait(admin.alter_configs([ConfigResource("topic", "orders", {"retention.ms": "-1"})]))
    producer = transactional()
    producer.begin_transaction()
    write("payments", numbered(1), producer)


def clear() -> None:
    transactional()
    wait(admin.delete_topics(list(TOPICS)))


{"fill": fill, "show": show, "spoil": spoil, "clear": clear}[sys.argv[1]]()
