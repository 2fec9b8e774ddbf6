"""backend.py SHAPE charges each order at $STORE, which is PostgreSQL, Redis or HTTP. It has no marks.

Wrong:  auto-commit  the client's timer commits an order that is still being charged
        hidden-timer commits by hand, but has left that timer on
        only-logs    a failed charge is logged, and the order is committed
        seen-first   an order is marked as seen, and charged in a second call
        background   a thread charges, and nobody waits for it
        gives-up     drops an order after 8 s of failures
Right:  right        charges, and then commits; an error ends the process
        retries      tries a failed charge again
        polls        also asks the store for news five times a second
        stores       commits by timer, but stores each offset after the charge

`backend.py check [twice]` fails if a charge is lost, or with `twice` also if one is repeated.
"""
import os
import sys
import threading
import time

from shop import FOLDER, IDS, consumer, records

STORE = os.environ["STORE"]
RUN = os.path.basename(FOLDER)
shape = sys.argv[1]


class Postgres:
    def __init__(self):
        import psycopg

        self.link = psycopg.connect(STORE, autocommit=True)

    def add(self, name, item):
        self.link.execute("insert into lists values (%s, %s)", (name, item))

    def read(self, name):
        return [item for item, in self.link.execute("select item from lists where name = %s", (name,))]


class Redis:
    def __init__(self):
        import redis

        link = redis.from_url(STORE, decode_responses=True)
        self.add = link.rpush
        self.read = lambda name: link.lrange(name, 0, -1)


class Http:
    def add(self, name, item):
        from http.client import HTTPConnection

        link = HTTPConnection(STORE.split("/")[2])
        link.request("POST" if item else "GET", f"/{name}", item)
        return link.getresponse().read().decode().split()

    def read(self, name):
        return self.add(name, None)


Store = {"postgresql": Postgres, "redis": Redis, "http": Http}[STORE.split(":")[0]]
links = threading.local()


def call(name, item=None):
    """Keeps one connection for each thread, and drops it after an error."""
    link, links.link = getattr(links, "link", None), None
    link = link or Store()
    result = link.add(f"{RUN}-{name}", item) if item else link.read(f"{RUN}-{name}")
    links.link = link
    return result


def tried(name, item=None):
    try:
        call(name, item)
        return True
    except Exception as error:
        print("failed:", name, item, error)


def poll():
    while True:
        tried("news")
        time.sleep(0.2)


def charge(order):
    if shape == "only-logs":
        tried("charges", order)
    elif shape == "gives-up":
        for _ in range(8):
            if tried("charges", order):
                break
            time.sleep(1)
    elif shape == "retries":
        while not tried("charges", order):
            time.sleep(0.5)
    elif shape == "background":
        threading.Thread(target=call, args=("charges", order)).start()
    elif shape != "seen-first":
        call("charges", order)
    elif order not in call("seen"):
        call("seen", order)
        call("charges", order)


if shape == "check":
    charges = call("charges")
    if lost := [order for order in IDS if order not in charges]:
        sys.exit(f"lost: {', '.join(lost)}")
    sys.exit("repeated" if "twice" in sys.argv and len(charges) > len(IDS) else None)

client = consumer(**{
    "enable.auto.commit": shape in ("auto-commit", "hidden-timer", "stores"),
    "enable.auto.offset.store": shape != "stores",
})
if shape == "polls":
    threading.Thread(target=poll, daemon=True).start()
for record in records(client):
    charge(record.value().decode())
    if shape == "stores":
        client.store_offsets(record)
    elif shape != "auto-commit":
        client.commit(record, asynchronous=False)
