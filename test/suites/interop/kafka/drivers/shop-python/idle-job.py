# A correct job, and a static member. It ends when no record has come for a second.
import os

from shop import charge_once, consumer

client = consumer(**{"enable.auto.commit": False, "group.instance.id": os.environ["CAIRN_INSTANCE"]})
record = client.poll(8)
while record is not None:
    if not record.error():
        charge_once(record.value().decode())
        client.commit(record, asynchronous=False)
    record = client.poll(1)
client.close()
