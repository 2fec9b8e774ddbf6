import os
import select
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from copier import copy

mode, brokers, topic, first, second = sys.argv[1:]


def check(error, _message=None):
    if error:
        raise KafkaException(error)


def produce():
    producer = Producer({
        "bootstrap.servers": brokers,
        "compression.type": first,
        "acks": second,
        "enable.idempotence": second == "-1",
    })
    for line in sys.stdin:
        time, key, value = (None if text == "NULL" else text for text in line[:-1].split(","))
        headers = {"a": "1", "b": "2"}
        producer.produce(topic, value, key, timestamp=int(time), headers=headers, on_delivery=check)
    producer.flush()


def consume():
    settings = {
        "bootstrap.servers": brokers,
        "group.id": topic,
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 200,
        "client.rack": os.environ.get("RACK", ""),
    }
    if first.startswith("consumer"):
        settings["group.protocol"] = "consumer"
    else:
        settings["heartbeat.interval.ms"] = 300
        settings["partition.assignment.strategy"] = "cooperative-sticky" if first == "cooperative" else "range"
    if mode == "group" and second != "NULL":
        settings["group.instance.id"] = second
    consumer = Consumer(settings)
    if mode == "group":
        wanted = f"^{topic}(-.*)?" if first == "consumer-pattern" else topic
        consumer.subscribe([wanted], on_assign=lambda *_: print("assigned"))
    else:
        start = [TopicPartition(topic, 0, int(second))]
        consumer.assign(consumer.offsets_for_times(start) if first == "time" else start)
    while not select.select([sys.stdin], [], [], 0)[0]:
        record = consumer.poll(0.1)
        if record is None:
            continue
        check(record.error())
        texts = ["NULL" if each is None else each.decode() for each in (record.key(), record.value())]
        pairs = [f"{name}={value.decode()}" for name, value in record.headers() or []]
        print(record.partition(), record.offset(), record.timestamp()[1], *texts, *pairs, sep=",")
    consumer.close()


if mode == "produce":
    produce()
elif mode == "copy":
    copy(brokers, topic, first)
else:
    consume()
