"""Starts Karapace without its formatter for Protobuf, which needs a long build and never talks to a broker."""

import runpy
import sys
from unittest.mock import MagicMock

sys.modules["karapace.core.protobuf.protopace.protopace"] = MagicMock()
runpy.run_module("karapace", run_name="__main__")
