"""Evaluates what the brokers report about tiered storage. No I/O."""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final, TypeVar

from client.admin.cluster import LogDir, TieredLog
from client.network.metadata import TopicMetadata
from client.wording import count, format_size, join_ids
from cluster.config.store import URL_KEY
from cluster.errors import KafkaError
from cluster.ids import TopicPartition

ItemT = TypeVar("ItemT")
KeyT = TypeVar("KeyT")

#: Further problems of partitions are only counted.
_PROBLEMS_LISTED_MAX: Final = 10
#: A backlog is worth a warning once it takes this share of the space that is left.
_BACKLOG_SHARE: Final = 0.1


class TierReports:
    """The state of the object store and of the tiered partitions of `topics`, as far as the brokers have responded."""

    def __init__(self, topics: Iterable[TopicMetadata], log_dirs: Mapping[int, list[LogDir] | KafkaError]) -> None:
        self._dirs = {
            node_id: dirs[0] for node_id, dirs in sorted(log_dirs.items()) if not isinstance(dirs, KafkaError) and dirs
        }
        #: The reports of the current leaders.
        self.logs: dict[TopicPartition, TieredLog] = {}
        #: For each broker, the bytes of its replicas whose upload is due.
        self._due_bytes: Counter[int] = Counter()
        for topic in topics:
            for partition in topic.partitions.values():
                key, leader = TopicPartition(topic.name, partition.partition), self._dirs.get(partition.leader_id)
                if leader is not None and key in leader.tiered:
                    log = leader.tiered[key]
                    if leader.store_problem and not log.problems and log.log_start_offset < log.local_start_offset:
                        # A leader with nothing to upload has no failure of its own, but its readers need the store.
                        log = replace(log, problems=(leader.store_problem,))
                    self.logs[key] = log
                    self._due_bytes.update(dict.fromkeys(partition.replicas, log.due_bytes))

    @property
    def urls(self) -> list[str]:
        return sorted({each.store_url for each in self._dirs.values() if each.store_url})

    @property
    def store_problems(self) -> list[str]:
        """One sentence for each reason why brokers cannot use the store."""
        reports = ((node_id, (each.store_url, each.store_problem)) for node_id, each in self._dirs.items())
        return [
            f"{_brokers(node_ids)} cannot use the object store {url}: {problem}"
            for (url, problem), node_ids in _grouped(reports).items()
            if problem
        ]

    def describe_wait(self, key: TopicPartition, offset: int) -> str | None:
        """Return the likely reason why a reader gets no records at an offset that is only in the store."""
        log = self.logs.get(key)
        if log is None or not log.problems or not log.log_start_offset <= offset < log.local_start_offset:
            return None
        return f"waiting for offset {offset} of {key.topic}/{key.partition} from the object store: {log.problems[0]}"

    def problems(self) -> list[str]:
        """Return one sentence per problem, causes first."""
        return [
            *self.store_problems,
            *(self.disagreements() if self.logs else ()),
            *self._export_problems(),
            *self._partition_problems(),
            *(text for text, is_severe in self._backlogs() if is_severe),
        ]

    def warnings(self) -> list[str]:
        # While nothing is tiered, brokers that differ must not hold up the rolling restart that gives them a store.
        return [
            *(() if self.logs else self.disagreements()),
            *(text for text, is_severe in self._backlogs() if not is_severe),
        ]

    def disagreements(self) -> Iterator[str]:
        by_url = _grouped((node_id, each.store_url) for node_id, each in self._dirs.items())
        without = by_url.pop("", [])
        if without and by_url:
            yield f"{_brokers(without)} reported no object store: {URL_KEY} is not set there, or the release is too old"
        if len(by_url) > 1:
            values = "; ".join(f"{url} on {_brokers(node_ids)}" for url, node_ids in by_url.items())
            yield f"the brokers differ in {URL_KEY}: {values}"

    def _export_problems(self) -> Iterator[str]:
        by_problem = _grouped((node_id, each.export_problem) for node_id, each in self._dirs.items())
        for problem, node_ids in by_problem.items():
            if problem:
                yield f"{_brokers(node_ids)} cannot keep the object store up to date: {problem}"

    def _partition_problems(self) -> Iterator[str]:
        named = {each.store_problem for each in self._dirs.values()}
        by_problem = _grouped(
            (f"{key.topic}/{key.partition}", problem)
            for key, log in self.logs.items()
            for problem in log.problems
            if problem not in named
        )
        for problem, names in list(by_problem.items())[:_PROBLEMS_LISTED_MAX]:
            others = f" and {count(len(names) - 1, 'other partition')}" if len(names) > 1 else ""
            yield f"the tiered partition {names[0]}{others}: {problem}"
        if (omitted := len(by_problem) - _PROBLEMS_LISTED_MAX) > 0:
            yield f"tiered storage has {count(omitted, 'more problem')}: see blumfeld topic describe"

    def _backlogs(self) -> Iterator[tuple[str, bool]]:
        """Yield a sentence for each broker with a notable backlog, and whether that exceeds its free space."""
        is_held_up = bool(self.store_problems) or any(log.problems for log in self.logs.values())
        for node_id, log_dir in self._dirs.items():
            due_bytes, free_bytes = self._due_bytes[node_id], log_dir.usable_bytes
            if due_bytes and free_bytes >= 0 and (is_held_up or due_bytes >= _BACKLOG_SHARE * free_bytes):
                text = (
                    f"about {format_size(due_bytes)} on broker {node_id} are due for upload, and cannot leave its disk "
                    f"before that; {format_size(free_bytes)} are free"
                )
                yield text, due_bytes >= free_bytes


def _grouped(pairs: Iterable[tuple[ItemT, KeyT]]) -> dict[KeyT, list[ItemT]]:
    groups: dict[KeyT, list[ItemT]] = {}
    for item, key in pairs:
        groups.setdefault(key, []).append(item)
    return groups


def _brokers(node_ids: list[int]) -> str:
    return f"{'brokers' if len(node_ids) > 1 else 'broker'} {join_ids(node_ids)}"
