"""Listens at one address in all runs of a test. An abstract socket stands in for a fixed port."""
import os
import socket

from shop import charge_once, consume

listener = socket.socket(socket.AF_UNIX)
listener.bind("\0" + os.environ["TMPDIR"])
consume(lambda order, _: charge_once(order))
