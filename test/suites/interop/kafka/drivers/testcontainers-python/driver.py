# Starts the image through Testcontainers' Kafka module, prints the broker's address, and stops it when
# the input ends. The argument chooses one of the module's ways to start.

import sys

from testcontainers.community.kafka import KafkaContainer

container = KafkaContainer("cairn:8.0.0").with_kraft() if sys.argv[1] == "kraft" else KafkaContainer("cairn")
container.start(timeout=900)
print("broker", container.get_bootstrap_server())
sys.stdin.read()
container.stop()
