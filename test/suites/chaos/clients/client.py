"""One client of librdkafka, which librdkafka.ts steers: client.py ROLE SETTINGS

Each line of input is a call, [METHOD, ARGUMENTS...], and gets one line of output. That has the result
or the error, and the reports that librdkafka has made meanwhile.
"""
import json
import os
import sys

import confluent_kafka as kafka
from confluent_kafka.admin import AdminClient, NewTopic

deliveries = []
statistics = []


def error_of(error):
    return error and {"name": error.name(), "text": error.str(), "isRetriable": error.retriable()}


def text_of(data):
    return None if data is None else data.decode("latin-1")


def places_of(places):
    return [kafka.TopicPartition(p["topic"], p["partition"], p.get("offset", kafka.OFFSET_BEGINNING)) for p in places]


class Producer:
    def __init__(self, settings):
        self.client = kafka.Producer(settings)

    def send(self, records):
        for record in records:
            def note(error, message, id=record["id"]):
                deliveries.append({"id": id, "offset": message.offset(), "error": error_of(error)})

            self.client.produce(record["topic"], record["value"], record["key"], record["partition"],
                                on_delivery=note, headers={"id": str(record["id"])})

    def flush(self, seconds):
        return self.client.flush(seconds)

    def send_offsets(self, places, group, seconds):
        self.client.send_offsets_to_transaction(places_of(places), bytes.fromhex(group), seconds)


class Consumer:
    def __init__(self, settings):
        self.client = kafka.Consumer({**settings, "stats_cb": statistics.append})

    def assign(self, places):
        self.client.assign(places_of(places))

    def pause(self, places):
        self.client.pause(places_of(places))

    def consume(self, most, seconds):
        return [self.describe(message) for message in self.client.consume(most, seconds)]

    def commit(self):
        self.client.commit(asynchronous=False)

    def committed(self, places, seconds):
        return [place.offset for place in self.client.committed(places_of(places), seconds)]

    def group(self):
        return self.client.consumer_group_metadata().hex()

    @staticmethod
    def describe(message):
        place = {"topic": message.topic(), "partition": message.partition(), "offset": message.offset()}
        if message.error():
            return {**place, "error": error_of(message.error())}
        id = dict(message.headers() or []).get("id")
        return {**place, "id": text_of(id), "key": text_of(message.key()), "value": text_of(message.value())}


class Admin:
    def __init__(self, settings):
        self.client = AdminClient(settings)

    def create(self, topic, partitions, config):
        self.client.create_topics([NewTopic(topic, partitions, config=config)])[topic].result()

    def delete(self, topic):
        self.client.delete_topics([topic])[topic].result()


role = {"producer": Producer, "consumer": Consumer, "admin": Admin}[sys.argv[1]](json.loads(sys.argv[2]))
for line in sys.stdin:
    name, *arguments = json.loads(line)
    # A call whose arguments need no translation goes straight to the library.
    method = getattr(role, name, None) or getattr(role.client, name)
    try:
        answer = {"result": method(*arguments)}
    except kafka.KafkaException as failure:
        answer = {"error": error_of(failure.args[0])}
    except SystemError as failure:
        # The binding reports deliveries while a fatal error is pending, and Python then wraps that error.
        if not isinstance(failure.__cause__, kafka.KafkaException):
            raise
        answer = {"error": error_of(failure.__cause__.args[0])}
    print(json.dumps({**answer, "deliveries": deliveries, "statistics": statistics}), flush=True)
    deliveries.clear()
    statistics.clear()
# librdkafka's threads may still wait for brokers.
os._exit(0)
