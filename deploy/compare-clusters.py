"""Compares two clusters before a move from Kafka or back: records, retention and the groups' positions.

It exits with 1 if the new cluster lacks something, and with 2 if it cannot tell. It changes no cluster
without --set-groups, and never the old one. Each pass continues from the last. See docs/build/moving.md.
"""

import argparse
import functools
import hashlib
import json
import math
import os
import re
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple

from confluent_kafka import (
    Consumer,
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    KafkaError,
    KafkaException,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec

TIMEOUT_S = 60
# Finding the copy of an offset reads up to this many records again.
CHECKPOINT_RECORDS = 2000
INTERNAL_TOPIC = re.compile(r"__(consumer_offsets|transaction_state|share_group_state)|(mm2-.*|.*\.checkpoints)\.internal")
INTERNAL_GROUP = re.compile(r"console-consumer-.*|.*-mm2")
# A cluster answers with these while it elects a leader or loads its groups.
RETRIABLE = {
    KafkaError.COORDINATOR_LOAD_IN_PROGRESS,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.NOT_COORDINATOR,
    KafkaError.LEADER_NOT_AVAILABLE,
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.OFFSET_NOT_AVAILABLE,
    KafkaError.REQUEST_TIMED_OUT,
    KafkaError._TRANSPORT,
}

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


def retried(request: Callable) -> Callable:
    """Repeats a request after temporary errors, for up to TIMEOUT_S."""

    @functools.wraps(request)
    def repeat(*arguments: Any) -> Any:
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                return request(*arguments)
            except KafkaException as exception:
                error = exception.args[0]
                if error.code() not in RETRIABLE or time.monotonic() > deadline:
                    raise
                print(f"trying again after {error.name()}", file=sys.stderr)
                time.sleep(1)

    return repeat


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
            "fetch.queue.backoff.ms": 20,
        })
        self.id = self.admin.list_topics(timeout=TIMEOUT_S).cluster_id
        self.shown_at = time.monotonic()

    @retried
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

    @retried
    def settings(self, topic: str) -> dict[str, str]:
        [found] = results(self.admin.describe_configs([ConfigResource("topic", topic)]))
        return {name: entry.value for name, entry in found.items()}

    @retried
    def topic_id(self, topic: str) -> str:
        [found] = results(self.admin.describe_topics(TopicCollection([topic])))
        return f"{self.id}/{found.topic_id}"

    def groups(self) -> list[str]:
        found = self.admin.list_consumer_groups(request_timeout=TIMEOUT_S).result()
        if found.errors:
            raise KafkaException(found.errors[0])
        return sorted({each.group_id for each in found.valid if not INTERNAL_GROUP.fullmatch(each.group_id)})

    @retried
    def running_groups(self) -> list[str]:
        names = self.groups()
        described = results(self.admin.describe_consumer_groups(names)) if names else []
        return [each.group_id for each in described if each.members]

    @retried
    def positions(self) -> dict[tuple[str, Place], TopicPartition]:
        return {
            (group, (each.topic, each.partition)): each
            for group in self.groups()
            for each in partitions_in(self.admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
            if each.offset >= 0
        }

    def records(self, place: Place, start: int, end: int) -> Iterator[Record]:
        """The committed ones. Each call ends the previous one's reading."""
        if start >= end:
            return
        self.consumer.assign([TopicPartition(*place, start)])
        while (record := self.consumer.poll(TIMEOUT_S)) is not None:
            if record.error() is not None:
                if record.error().code() == KafkaError._PARTITION_EOF:
                    return
                raise KafkaException(record.error())
            if record.offset() >= end:
                return
            if time.monotonic() > self.shown_at + 2:
                self.shown_at = time.monotonic()
                print(f"reading {name_of(place)} at {record.offset()} of {end}", file=sys.stderr)
            key, value = record.key(), record.value()
            head = repr((key, value is None, record.headers() or [], record.timestamp()[1]))
            yield Record(record.offset(), key, value is None, hashlib.sha256(head.encode() + (value or b"")).digest())
            if record.offset() == end - 1:
                return
        raise TimeoutError(f"{name_of(place)} gave no record for {TIMEOUT_S} s")


def partitions_in(futures: dict) -> list[TopicPartition]:
    [found] = results(futures)
    for each in found.topic_partitions:
        if each.error is not None:
            raise KafkaException(each.error)
    return found.topic_partitions


def name_of(place: Place) -> str:
    return f"{place[0]}/{place[1]}"


class Log:
    """One partition of one cluster, up to where it ended when this pass began."""

    def __init__(self, cluster: Cluster, place: Place, end: int) -> None:
        self.cluster, self.place, self.end = cluster, place, end
        self.start, _ = cluster.consumer.get_watermark_offsets(TopicPartition(*place), timeout=TIMEOUT_S)

    def read(self, start: int = 0, end: float = math.inf) -> Iterator[Record]:
        return self.cluster.records(self.place, max(start, self.start), min(end, self.end))

    def has(self, offset: int, digest: str) -> bool:
        return [each.digest.hex() for each in self.read(offset, offset + 1)] == [digest]

    def first_appearances(self, start: int, end: int) -> list[int]:
        """The records in this range that repeat no earlier one. MirrorMaker repeats recent records, so it searches backwards."""
        found: dict[bytes, int] = {}
        for each in self.read(start, end):
            found.setdefault(each.digest, each.offset)
        step = max(CHECKPOINT_RECORDS, end - start)
        while found and start > self.start:
            for each in self.read(start - step, start):
                found.pop(each.digest, None)
            start, step = start - step, 2 * step
        return sorted(found.values())


@dataclass
class Progress:
    """What earlier passes have verified of an uncompacted partition."""

    # Offsets of a record and of its copy: the first pair, some between, and the last.
    checkpoints: list[tuple[int, int]] = field(default_factory=list)
    last_digest: str = ""
    # Ranges of the new side between two copies, which are not yet known to hold only duplicates.
    surplus: list[tuple[int, int]] = field(default_factory=list)


class ProgressFile:
    """Its keys have the ids of both clusters and both topics, so a topic that was created again is compared anew."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.partitions: dict[str, Progress] = {}
        try:
            with open(path, encoding="utf-8") as file:
                self.partitions = {key: Progress(**each) for key, each in json.load(file)["partitions"].items()}
        except FileNotFoundError:
            pass
        except (ValueError, TypeError, KeyError, AttributeError) as error:
            raise OSError(f"{path} is not the progress of a comparison: delete it, or name another with --progress") from error

    def save(self) -> None:
        try:
            with open(f"{self.path}.new", "w", encoding="utf-8") as file:
                json.dump({"partitions": {key: asdict(each) for key, each in self.partitions.items()}}, file)
            os.replace(file.name, self.path)
        except OSError as error:
            print(f"The next pass cannot continue from this one: {error}", file=sys.stderr)


class OrderedMatch:
    """Finds the copies of an uncompacted partition. The new side may have more records:

    old:        c d       e
    new:    a b c d c d x e y

    a and b have expired on the old side. The second c and d are duplicates. x and y are extra: a producer has written
    them to the new cluster.
    """

    def __init__(self, old: Log, new: Log, progress: Progress) -> None:
        self.old, self.new, self.progress = old, new, progress

    def pairs(self, old_start: int, new_start: int) -> Iterator[tuple[Record, Record, int | None]]:
        """Each record, its copy, and the first record that the search for that copy has passed."""
        copies = self.new.read(new_start)
        for record in self.old.read(old_start):
            first = copy = next(copies, None)
            while copy is not None and copy.digest != record.digest:
                copy = next(copies, None)
            if copy is None:
                raise Difference(f"the record at offset {record.offset} is missing")
            yield record, copy, None if copy is first else first.offset

    def may_continue(self) -> bool:
        """Not if the last verified record has expired, or a restore has replaced it."""
        if not self.progress.checkpoints:
            return False
        (old_last, new_last), digest = self.progress.checkpoints[-1], self.progress.last_digest
        return self.old.has(old_last, digest) and self.new.has(new_last, digest)

    def verify(self) -> None:
        progress = self.progress
        if self.may_continue():
            # Retention may have deleted verified copies. Those from this checkpoint on are still there.
            kept = next(each for each in progress.checkpoints if each[0] >= self.old.start and each[1] >= self.new.start)
            for record, _, _ in self.pairs(*self.checkpoint_before(self.old.start)):
                if record.offset >= kept[0]:
                    break
        else:
            progress.checkpoints, progress.surplus = [], []
        checkpoints = progress.checkpoints
        old_last, new_last = checkpoints[-1] if checkpoints else (-1, -1)
        for record, copy, passed in self.pairs(old_last + 1, new_last + 1):
            if passed is not None and checkpoints:
                progress.surplus.append((passed, copy.offset))
            if len(checkpoints) > 1 and record.offset - checkpoints[-2][0] <= CHECKPOINT_RECORDS:
                checkpoints.pop()
            checkpoints.append((record.offset, copy.offset))
            progress.last_digest = record.digest.hex()

    def copy_of(self, offset: int) -> int | None:
        """Of the first record from this offset on; None if there is none."""
        checkpoints, offset = self.progress.checkpoints, max(offset, self.old.start)
        if not checkpoints or offset > checkpoints[-1][0]:
            return None
        return next(copy.offset for record, copy, _ in self.pairs(*self.checkpoint_before(offset)) if record.offset >= offset)

    def checkpoint_before(self, offset: int) -> tuple[int, int]:
        checkpoints = self.progress.checkpoints
        return next((each for each in reversed(checkpoints) if each[0] <= offset), checkpoints[0])

    def first_extra_between(self) -> int | None:
        """Ranges with only duplicates are not read again."""
        surplus = self.progress.surplus
        while surplus:
            if extra := self.new.first_appearances(*surplus[0]):
                return extra[0]
            surplus.pop(0)
        return None

    def leading(self) -> Iterator[Record]:
        """What the new side has before the first verified copy."""
        checkpoints = self.progress.checkpoints
        return self.new.read(0, checkpoints[0][1] if checkpoints else self.new.end)

    def first_extra_before(self) -> int | None:
        """At most as many records can have expired as the old side has offsets before its first verified one."""
        checkpoints = self.progress.checkpoints
        expired, end = checkpoints[0] if checkpoints else (self.old.start, self.new.end)
        if end - self.new.start <= expired:
            return None
        distinct = self.new.first_appearances(self.new.start, end)
        return distinct[0] if len(distinct) > expired else None

    def end_of_copies(self) -> int:
        """Where a group continues that has finished the old side."""
        if not self.progress.checkpoints:
            return self.new.end if self.old.start > 0 else self.new.start
        return min(self.new.first_appearances(self.progress.checkpoints[-1][1] + 1, self.new.end), default=self.new.end)


def match_by_key(old: Log, new: Log, offsets: list[int], has_retention: bool) -> Translation:
    """Each side compacts at its own time, so only the last value of each key must be equal."""
    old_offsets, old_values, new_values, expired = {}, {}, {}, set()
    translation = dict.fromkeys(offsets, new.end)
    for record in old.read():
        old_offsets[record.digest] = record.offset
        old_values[record.key] = None if record.is_tombstone else record.digest
    is_leading = has_retention and old.start > 0
    for copy in new.read():
        is_leading = is_leading and copy.digest not in old_offsets
        if is_leading and copy.key not in old_values:
            expired.add(copy.digest)
        new_values[copy.key] = None if copy.is_tombstone or copy.digest in expired else copy.digest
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
    def __init__(self, old: Cluster, new: Cluster, progress: ProgressFile, skipped: list[str], extra: str | None) -> None:
        self.old, self.new, self.progress, self.skipped, self.extra = old, new, progress, skipped, extra
        # In this order, so that each copy that this pass reads has its original.
        self.new_ends = new.offsets(OffsetSpec.latest())
        self.old_ends = old.offsets(OffsetSpec.latest())
        self.topics = self.topics_in(self.old_ends)
        self.positions = old.positions()
        self.translations: dict[Place, Translation] = {}
        self.notes: list[str] = []

    def topics_in(self, ends: dict[Place, int]) -> list[str]:
        # Every Cairn has `default`, and MirrorMaker creates the others. They count only if they were ever written.
        unused = {"default", "heartbeats", "old.heartbeats"} - {name for (name, _), end in ends.items() if end > 0}
        return sorted({name for name, _ in ends} - set(self.skipped) - unused)

    def compare_topic(self, topic: str) -> Iterator[str]:
        old_count, new_count = (sum(name == topic for name, _ in ends) for ends in [self.old_ends, self.new_ends])
        if new_count != old_count:
            yield f"{topic}: it has {new_count} partitions instead of {old_count}" if new_count else f"{topic}: it is missing"
            return
        settings, new_settings = self.old.settings(topic), self.new.settings(topic)
        yield from (f"{topic}: {text}" for text in compare_settings(settings, new_settings))
        policy, ids = settings["cleanup.policy"], f"{self.old.topic_id(topic)} {self.new.topic_id(topic)}"
        for place in [(topic, number) for number in range(old_count)]:
            offsets = sorted({each.offset for (_, at), each in self.positions.items() if at == place})
            old, new = Log(self.old, place, self.old_ends[place]), Log(self.new, place, self.new_ends[place])
            key = f"{name_of(place)} {ids}"
            progress = self.progress.partitions.setdefault(key, Progress())
            if "compact" in policy + new_settings["cleanup.policy"]:
                # Compaction may remove what was verified.
                del self.progress.partitions[key]
            try:
                if "compact" in policy:
                    self.translations[place] = match_by_key(old, new, offsets, "delete" in policy)
                else:
                    self.translations[place] = self.match_in_order(OrderedMatch(old, new, progress), offsets)
            except Difference as difference:
                yield f"{name_of(place)}: {difference}"

    def match_in_order(self, match: OrderedMatch, offsets: list[int]) -> Translation:
        match.verify()
        if not offsets:
            return {}
        end = match.end_of_copies()
        translation = {offset: end if (copy := match.copy_of(offset)) is None else copy for offset in offsets}
        if self.extra == "skip":
            return translation
        extra = match.first_extra_before()
        if extra is None:
            if (first := next(match.leading(), None)) is not None:
                what = f"the new cluster's first records, from offset {first.offset}, are taken for copies of expired ones"
                self.notes.append(f"Note: in {name_of(match.new.place)}, {what}. No group gets them.")
            extra = match.first_extra_between()
        if extra is None or extra >= max(translation.values()):
            return translation
        if self.extra is None:
            raise Difference(f"a group would skip records that only the new cluster has, from offset {extra} on; see --extra")
        return {offset: min(copy, extra) for offset, copy in translation.items()}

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
        for topic in sorted(set(self.topics_in(self.old.offsets(OffsetSpec.latest()))) - set(self.topics)):
            yield f"{topic}: it is new on the old cluster"
        before = {key: each.offset for key, each in self.positions.items()}
        for (group, place), each in self.old.positions().items():
            if place[0] in self.topics and before.get((group, place)) != each.offset:
                yield f"group {group}: its offset in {name_of(place)} has changed on the old cluster"

    def wanted_positions(self) -> Iterator[tuple[str, Place, int]]:
        for (group, place), each in self.positions.items():
            if place in self.translations:
                yield group, place, self.translations[place][each.offset]

    @retried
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
    parser.add_argument("--progress", default="compare-clusters.json", metavar="FILE", help="what earlier passes have verified (default: %(default)s)")
    parser.add_argument("--extra", choices=["read", "skip"], help="what groups do with records that a producer has written between the copies; read also repeats the later copies")
    flags = parser.parse_args()
    progress = ProgressFile(flags.progress)
    old, new = Cluster(flags.old, flags.old_config), Cluster(flags.new, flags.new_config)
    if old.id == new.id:
        parser.error("both addresses lead to the same cluster")
    comparison = Comparison(old, new, progress, flags.skip, flags.extra)
    if not comparison.topics:
        parser.error("the old cluster shows no topic: check the order of the addresses, and the user's rights")
    try:
        differences = [text for topic in comparison.topics for text in comparison.compare_topic(topic)]
    finally:
        progress.save()
    differences += comparison.find_clients()
    if flags.set_groups and not differences:
        comparison.set_groups()
    if not flags.set_groups or not differences:
        differences += comparison.compare_groups()
    groups = {group for group, _, _ in comparison.wanted_positions()}
    verdict = "Do not switch yet." if differences else "Nothing is missing."
    print(*comparison.notes, *differences, f"Compared {len(comparison.topics)} topics and {len(groups)} groups. {verdict}", sep="\n")
    return 1 if differences else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (KafkaException, OSError) as error:
        print(f"The comparison failed: {error}", file=sys.stderr)
        sys.exit(2)
