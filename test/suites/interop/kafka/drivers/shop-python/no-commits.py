"""Never commits. With --from-end, it also starts behind its input."""
import sys

from confluent_kafka import OFFSET_END, TopicPartition
from shop import charge_once, consumer, records

client = consumer(**{"enable.auto.commit": False})
if "--from-end" in sys.argv:
    client.unsubscribe()
    client.assign([TopicPartition("orders", number, OFFSET_END) for number in (0, 1)])
for record in records(client):
    charge_once(record.value().decode())
