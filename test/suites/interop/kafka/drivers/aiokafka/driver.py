"""The modes "read" and "group" of ../README.md, with aiokafka."""

import asyncio
import select
import sys

from aiokafka import AIOKafkaConsumer, TopicPartition

mode, brokers, topic, _, start = sys.argv[1:]


async def consume():
    async with AIOKafkaConsumer(
        bootstrap_servers=brokers,
        group_id=topic if mode == "group" else None,
        auto_offset_reset="earliest",
        auto_commit_interval_ms=200,
    ) as consumer:
        if mode == "group":
            consumer.subscribe([topic])
        else:
            consumer.assign([TopicPartition(topic, 0)])
            consumer.seek(TopicPartition(topic, 0), int(start))
        while not select.select([sys.stdin], [], [], 0)[0]:
            for records in (await consumer.getmany(timeout_ms=100)).values():
                for record in records:
                    print(record.partition, record.offset, record.timestamp, record.key.decode(), record.value.decode(), sep=",")


asyncio.run(consume())
