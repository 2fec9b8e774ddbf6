"""shop.py with two more lines, so that it loses no order.

By default, librdkafka stores a record's offset when poll returns it, and another thread commits the
stored offsets every five seconds. This loop stores the offset only after the charge.
"""
import os
import time
from pathlib import Path

from confluent_kafka import Consumer


def charge(order):
    print("charging", order)
    time.sleep(0.1)  # the way to the payment service
    with Path(os.environ["CAIRN_RUN_DIR"], "charges").open("a") as charges:
        charges.write(f"{order}\n")


consumer = Consumer({
    "bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"],
    "group.id": "shop",
    "enable.auto.offset.store": False,
})
consumer.subscribe(["orders"])
while True:
    record = consumer.poll(1)
    if record is not None and not record.error():
        charge(record.value().decode())
        consumer.store_offsets(record)
