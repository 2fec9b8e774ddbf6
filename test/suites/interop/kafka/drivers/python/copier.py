"""Copies a topic in transactions, and aborts every third, like Kafka's TransactionalMessageCopier."""

from itertools import count

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer


def retried(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as exception:
            if not exception.args[0].retriable():
                raise


def copy(brokers, source, target):
    producer = Producer({"bootstrap.servers": brokers, "transactional.id": source})
    retried(producer.init_transactions)
    consumer = Consumer({
        "bootstrap.servers": brokers,
        "group.id": source,
        "group.instance.id": "copier",
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "fetch.wait.max.ms": 50,
    })
    consumer.subscribe([source])
    numbers = count()
    while True:
        records = [record for record in consumer.consume(50, 0.2) if not record.error()]
        if not records:
            continue
        producer.begin_transaction()
        try:
            for record in records:
                producer.produce(target, record.value(), record.key(), record.partition())
            positions = consumer.position(consumer.assignment())
            retried(producer.send_offsets_to_transaction, positions, consumer.consumer_group_metadata())
            producer.flush()
            if next(numbers) % 3:
                retried(producer.commit_transaction)
                print("committed")
                continue
        except KafkaException as exception:
            if not exception.args[0].txn_requires_abort():
                raise
        retried(producer.abort_transaction)
        for partition in consumer.committed(consumer.assignment()):
            if partition.offset < 0:
                partition.offset = OFFSET_BEGINNING
            consumer.seek(partition)
