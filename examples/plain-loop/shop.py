"""The plain consumer loop, with all defaults. It can lose an order: see shop_fixed.py."""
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
})
consumer.subscribe(["orders"])
while True:
    record = consumer.poll(1)
    if record is not None and not record.error():
        charge(record.value().decode())
