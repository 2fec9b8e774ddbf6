"""Runs the driver of kafka-python with version 2.0.2, whose own copy of six does not load since Python 3.12."""

import runpy
import sys

import six

sys.modules["kafka.vendor.six.moves"] = six.moves
runpy.run_module("current")
