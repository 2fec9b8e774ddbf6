# It charges an order that it gets for the second time again, but only three seconds later.
import os
import threading

from shop import consume, query

LATE_S = float(os.environ.get("LATE_S", "3"))


def handle(order, _):
    if query("select 1 from charges where id = ?", order):
        threading.Timer(LATE_S, query, ["insert into charges values (?)", order]).start()
    else:
        query("insert into charges values (?)", order)


consume(handle)
