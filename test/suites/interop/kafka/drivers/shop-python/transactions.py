"""Copies each order in a transaction. Unless --fixed, it goes on after an abort without going back."""
import os

from confluent_kafka import KafkaException, TopicPartition
from shop import FIXED, consumer, producer, records


def start_producer():
    client = producer(**{"transactional.id": f"shop-{os.environ['CAIRN_INSTANCE']}", "metadata.recovery.strategy": "none"})
    client.init_transactions()
    return client


output = start_producer()
source = consumer(**{"enable.auto.commit": False})
for record in records(source):
    try:
        output.begin_transaction()
        output.produce("events", record.value())
        done = TopicPartition("orders", record.partition(), record.offset() + 1)
        output.send_offsets_to_transaction([done], source.consumer_group_metadata())
        output.commit_transaction()
    except (KafkaException, SystemError) as error:
        if FIXED:
            raise
        print(error)
        output = start_producer()
