"""Compares two clusters before a move from Kafka or back: records, retention and the groups' positions.

It exits with 1 if the new cluster lacks something, and with 2 if it cannot tell. It changes nothing
without --set-groups, and never changes the old cluster. See docs/moving.md.
"""

import argparse
import hashlib
import math
import re
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, NamedTuple

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec

TIMEOUT_S = 60
INTERNAL_TOPIC = re.compile(r"__(consumer_offsets|transaction_state|share_group_state)|(mm2-.*|.*\.checkpoints)\.internal")
INTERNAL_GROUP = re.compile(r"console-consumer-.*|.*-mm2")

Place = tuple[str, int]
# For each offset that a group has on the old cluster, the same position on the new one.
Translation = dict[int, int]


class Record(NamedTuple):
    offset: int
    key: bytes | None
    is_tombstone: bool
    digest: bytes


class Difference(Exception):
    """The new cluster lacks something."""


def results(futures: dict) -> list[Any]:
    return [future.result() for future in futures.values()]


class Cluster:
    def __init__(self, address: str, file: str | None) -> None:
        settings = {"bootstrap.servers": address, "log_level": "3"}
        if file is not None:
            with open(file, encoding="utf-8") as lines:
                settings.update(re.findall(r"^\s*([\w.]+)[ \t]*=[ \t]*(.*?)\s*$", lines.read(), re.M))
        self.admin = AdminClient(settings)
        self.consumer = Consumer({
            **settings,
            "group.id": "compare-clusters",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "error",
            "isolation.level": "read_committed",
            "fetch.wait.max.ms": 20,
        })
        self.shown_at = time.monotonic()

    def offsets(self, spec: OffsetSpec, level: IsolationLevel = IsolationLevel.READ_UNCOMMITTED) -> dict[Place, int]:
        """One for each partition of the cluster."""
        asked = {}
        for name, topic in self.admin.list_topics(timeout=TIMEOUT_S).topics.items():
            if topic.error is not None:
                raise KafkaException(topic.error)
            if not INTERNAL_TOPIC.fullmatch(name):
                asked.update({TopicPartition(name, number): spec for number in topic.partitions})
        found = self.admin.list_offsets(asked, isolation_level=level) if asked else {}
        return {(each.topic, each.partition): future.result().offset for each, future in found.items()}

    def settings(self, topic: str) -> dict[str, str]:
        [found] = results(self.admin.describe_configs([ConfigResource("topic", topic)]))
        return {name: entry.value for name, entry in found.items()}

    def groups(self) -> list[str]:
        found = self.admin.list_consumer_groups(request_timeout=TIMEOUT_S).result()
        if found.errors:
            raise KafkaException(found.errors[0])
        return sorted({each.group_id for each in found.valid if not INTERNAL_GROUP.fullmatch(each.group_id)})

    def running_groups(self) -> list[str]:
        names = self.groups()
        described = results(self.admin.describe_consumer_groups(names)) if names else []
        return [each.group_id for each in described if each.members]

    def positions(self) -> dict[tuple[str, Place], TopicPartition]:
        return {
            (group, (each.topic, each.partition)): each
            for group in self.groups()
            for each in partitions_in(self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
            if each.offset >= 0
        }

    def records(self, place: Place) -> Iterator[Record]:
        """The committed ones."""
        start, _ = self.consumer.get_watermark_offsets(TopicPartition(*place), timeout=TIMEOUT_S)
        self.consumer.assign([TopicPartition(*place, start)])
        while (record := self.consumer.poll(TIMEOUT_S)) is not None:
            if record.error() is not None:
                if record.error().code() == KafkaError._PARTITION_EOF:
                    return
                raise KafkaException(record.error())
            if time.monotonic() > self.shown_at + 2:
                self.shown_at = time.monotonic()
                print(f"reading {name_of(place)} at {record.offset()}", file=sys.stderr)
            key, value = record.key(), record.value()
            head = repr((key, value is None, record.headers() or [], record.timestamp()[1]))
            yield Record(record.offset(), key, value is None, hashlib.sha256(head.encode() + (value or b"")).digest())
        raise TimeoutError(f"{name_of(place)} gave no record for {TIMEOUT_S} s")


def partitions_in(futures: dict) -> list[TopicPartition]:
    [found] = results(futures)
    for each in found.topic_partitions:
        if each.error is not None:
            raise KafkaException(each.error)
    return found.topic_partitions


def name_of(place: Place) -> str:
    return f"{place[0]}/{place[1]}"


def match_in_order(old: Iterator[Record], new: Iterator[Record], offsets: list[int]) -> Translation:
    """The new side may have more records: repeated ones, and those that have since expired on the old."""
    translation = {}
    for record in old:
        copy = next((each for each in new if each.digest == record.digest), None)
        if copy is None:
            raise Difference(f"the record at offset {record.offset} is missing")
        while offsets and offsets[0] <= record.offset:
            translation[offsets.pop(0)] = copy.offset
    return translation


def match_by_key(old: Iterator[Record], new: Iterator[Record], offsets: list[int]) -> Translation:
    """Each side compacts at its own time, so only the last value of each key must be equal."""
    old_offsets, old_values, new_values, translation = {}, {}, {}, {}
    for record in old:
        old_offsets[record.digest] = record.offset
        old_values[record.key] = None if record.is_tombstone else record.digest
    for copy in new:
        new_values[copy.key] = None if copy.is_tombstone else copy.digest
        while offsets and offsets[0] <= old_offsets.get(copy.digest, -1):
            translation[offsets.pop(0)] = copy.offset
    for key in old_values.keys() | new_values.keys():
        if old_values.get(key) != new_values.get(key):
            raise Difference(f"the last value of the key {key!r} differs")
    return translation


def compare_settings(old: dict[str, str], new: dict[str, str]) -> Iterator[str]:
    for name in ["retention.ms", "retention.bytes", "delete.retention.ms"]:
        before, after = (math.inf if int(side[name]) < 0 else int(side[name]) for side in [old, new])
        if after < before:
            yield f"{name} is {new[name]} instead of {old[name]}"
    for name in ["cleanup.policy", "message.timestamp.type"]:
        if set(re.findall(r"\w+", old[name])) != set(re.findall(r"\w+", new[name])):
            yield f"{name} is {new[name]} instead of {old[name]}"


class Comparison:
    def __init__(self, old: Cluster, new: Cluster, skipped: list[str]) -> None:
        self.old, self.new = old, new
        self.old_ends, self.new_ends = old.offsets(OffsetSpec.latest()), new.offsets(OffsetSpec.latest())
        # Every Cairn has `default`, and MirrorMaker creates the others. They count only if they were ever written.
        unused = {"default", "heartbeats", "old.heartbeats"} - {name for (name, _), end in self.old_ends.items() if end > 0}
        self.topics = sorted({name for name, _ in self.old_ends} - set(skipped) - unused)
        self.positions = old.positions()
        self.translations: dict[Place, Translation] = {}

    def compare_topic(self, topic: str) -> Iterator[str]:
        old_count, new_count = (sum(name == topic for name, _ in ends) for ends in [self.old_ends, self.new_ends])
        if new_count != old_count:
            yield f"{topic}: it has {new_count} partitions instead of {old_count}" if new_count else f"{topic}: it is missing"
            return
        settings = self.old.settings(topic)
        yield from (f"{topic}: {text}" for text in compare_settings(settings, self.new.settings(topic)))
        match = match_by_key if "compact" in settings["cleanup.policy"] else match_in_order
        for place in [(topic, number) for number in range(old_count)]:
            offsets = sorted(each.offset for (_, at), each in self.positions.items() if at == place)
            try:
                self.translations[place] = match(self.old.records(place), self.new.records(place), offsets)
            except Difference as difference:
                yield f"{name_of(place)}: {difference}"

    def find_clients(self) -> Iterator[str]:
        """The comparison holds only if nothing has changed since it began."""
        for side, cluster, ends in [("old", self.old, self.old_ends), ("new", self.new, self.new_ends)]:
            stable = cluster.offsets(OffsetSpec.latest(), IsolationLevel.READ_COMMITTED)
            for place, end in cluster.offsets(OffsetSpec.latest()).items():
                if place[0] in self.topics and not end == ends.get(place) == stable.get(place):
                    yield f"{name_of(place)}: the {side} cluster has new records or an open transaction"
            moved = {group for group, (topic, _) in self.positions if topic in self.topics}
            for group in sorted(moved.intersection(cluster.running_groups())):
                yield f"group {group}: it has members on the {side} cluster"

    def wanted_positions(self) -> Iterator[tuple[str, Place, int]]:
        for (group, place), each in self.positions.items():
            if place in self.translations:
                yield group, place, self.translations[place].get(each.offset, self.new_ends[place])

    def set_groups(self) -> None:
        wanted = defaultdict(list)
        for group, place, offset in self.wanted_positions():
            # Without the leader epoch: that of another cluster stalls Java's consumer.
            wanted[group].append(TopicPartition(*place, offset, self.positions[group, place].metadata or ""))
        for group, partitions in wanted.items():
            partitions_in(self.new.admin.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(group, partitions)]))

    def compare_groups(self) -> Iterator[str]:
        found = {key: each.offset for key, each in self.new.positions().items()}
        for group, place, offset in self.wanted_positions():
            if (actual := found.get((group, place), "missing")) != offset:
                yield f"group {group}: its offset in {name_of(place)} is {actual} instead of {offset}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for side in ["old", "new"]:
        parser.add_argument(side, help=f"the brokers of the {side} cluster")
        parser.add_argument(f"--{side}-config", metavar="FILE", help="librdkafka's properties, as for kcat -F")
    parser.add_argument("--skip", action="append", default=[], metavar="TOPIC", help="leave this topic out")
    parser.add_argument("--set-groups", action="store_true", help="if all else is equal, replace the new cluster's offsets")
    flags = parser.parse_args()
    old, new = Cluster(flags.old, flags.old_config), Cluster(flags.new, flags.new_config)
    if old.admin.list_topics(timeout=TIMEOUT_S).cluster_id == new.admin.list_topics(timeout=TIMEOUT_S).cluster_id:
        parser.error("both addresses lead to the same cluster")
    comparison = Comparison(old, new, flags.skip)
    if not comparison.topics:
        parser.error("the old cluster shows no topic: check the order of the addresses, and the user's rights")
    differences = [text for topic in comparison.topics for text in comparison.compare_topic(topic)]
    differences += comparison.find_clients()
    if flags.set_groups and not differences:
        comparison.set_groups()
    if not flags.set_groups or not differences:
        differences += comparison.compare_groups()
    groups = {group for group, _, _ in comparison.wanted_positions()}
    verdict = "Do not switch yet." if differences else "Nothing is missing."
    print(*differences, f"Compared {len(comparison.topics)} topics and {len(groups)} groups. {verdict}", sep="\n")
    return 1 if differences else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (KafkaException, OSError) as error:
        print(f"The comparison failed: {error}", file=sys.stderr)
        sys.exit(2)
