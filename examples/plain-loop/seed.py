"""Appends twelve orders, and creates an empty list of charges."""
import os
from pathlib import Path

from confluent_kafka import Producer

Path(os.environ["CAIRN_RUN_DIR"], "charges").write_text("")
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]})
for number in range(12):
    producer.produce("orders", f"order-{number}", key=f"customer-{number}")
assert producer.flush(30) == 0
