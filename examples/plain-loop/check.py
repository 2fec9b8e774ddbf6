"""Fails unless every order was charged at least once."""
import os
import sys
from pathlib import Path

charged = Path(os.environ["CAIRN_RUN_DIR"], "charges").read_text().split()
lost = [f"order-{number}" for number in range(12) if f"order-{number}" not in charged]
if lost:
    sys.exit(f"never charged: {', '.join(lost)}")
