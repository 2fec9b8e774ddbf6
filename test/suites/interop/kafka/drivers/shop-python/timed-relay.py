# It commits each order at once, and a timer publishes its outbox. A crash can repeat an event, but
# only at the timer's next tick.
import threading
import time

from shop import consume, producer, publish, query


def relay():
    output = producer()
    while True:
        time.sleep(3)
        for order, in query("select id from orders where not is_published"):
            publish(output, order)
            query("update orders set is_published = 1 where id = ?", order)


threading.Thread(target=relay, daemon=True).start()
consume(lambda order, _: query("insert into orders values (?, 0)", order))
