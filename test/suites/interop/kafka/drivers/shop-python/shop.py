"""What the programs share: twelve orders, a database whose calls take 20 ms, and two clients.

The clients have their default settings, except that a consumer stores an offset only after its
record is handled. Variables change that for measurements: COMMIT=sync, PROTOCOL=consumer, DB_MS=0,
ORDERS=3000. With --marks, each write to the database has a mark before it.
"""
import os
import socket
import sqlite3
import sys
import threading
import time

IDS = [str(n) for n in range(int(os.environ.get("ORDERS", "12")))]
FIXED = "--fixed" in sys.argv
FOLDER = os.environ["CAIRN_RUN_DIR"]
BROKERS = {"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"]}
HALF_S = float(os.environ.get("DB_MS", "20")) / 2000
_threads = threading.local()


def db():
    if not hasattr(_threads, "db"):
        _threads.db = sqlite3.connect(f"{FOLDER}/shop.db", isolation_level=None, timeout=30)
        _threads.db.execute("pragma synchronous = off")
    return _threads.db


def mark(name):
    """Does what the manual's line does. Importing urllib would double the cost of each start."""
    host, port = os.environ["CAIRN_MARK_URL"].split("/")[2].split(":")
    with socket.create_connection((host, int(port))) as connection:
        connection.sendall(f"GET /{name} HTTP/1.0\r\n\r\n".encode())
        connection.recv(1024)


def query(sql, *values):
    """One atomic call of the database, with the way there and back."""
    HALF_S and time.sleep(HALF_S)
    if "--marks" in sys.argv and not sql.startswith("select"):
        mark("write")
    rows = db().execute(sql, values).fetchall()
    HALF_S and time.sleep(HALF_S)
    return rows


def charge_once(order):
    query("insert into charges select ?1 where not exists (select 1 from charges where id = ?1)", order)


def consumer(**settings):
    from confluent_kafka import Consumer

    if "PROTOCOL" in os.environ:
        settings["group.protocol"] = os.environ["PROTOCOL"]
    client = Consumer({**BROKERS, "group.id": "shop", **settings})
    client.subscribe(["orders"])
    return client


def records(client):
    while True:
        record = client.poll(1)
        if record is not None and not record.error():
            yield record


def consume(handle):
    is_sync = os.environ.get("COMMIT") == "sync"
    client = consumer(**{"enable.auto.commit" if is_sync else "enable.auto.offset.store": False})
    for record in records(client):
        handle(record.value().decode(), record)
        if is_sync:
            client.commit(record, asynchronous=False)
        else:
            client.store_offsets(record)


def producer(**settings):
    from confluent_kafka import Producer

    return Producer({**BROKERS, **settings})


def publish(client, value):
    """Waits for the outcome, and returns the error or None."""
    errors = []
    client.produce("events", value, on_delivery=lambda error, _: errors.append(error))
    client.flush()
    return errors[0]
