"""Bugs that the client once had, or could have. Each can be planted again, and an application must then fail."""

import inspect
import textwrap
from contextlib import contextmanager
from typing import NamedTuple

from client import sync
from client.consumer.acknowledgements import Acknowledgements, TrackedRecord
from client.consumer.commits import Commits
from client.consumer.consumer import Consumer
from client.consumer.fetcher import Fetcher
from client.consumer.last_records import LastRecords
from client.consumer.pending_commits import PendingCommits
from client.consumer.progress import Progress
from client.consumer.reader import Reader
from client.consumer.ready_records import ReadyRecords
from client.consumer.rebalances import Rebalances
from client.consumer.run import worker as runner
from client.consumer.run.batch_scheduler import BatchScheduler
from client.consumer.run.batches import Stretch
from client.consumer.run.dead_letters import DeadLetters
from client.consumer.run.record_scheduler import RecordScheduler
from client.consumer.run.scheduler import Scheduler
from client.group.reconciled import ConsumerProtocolMembership
from client.group.session import GroupSession
from client.network.background import Job
from client.network.client import Cluster
from client.network.dialer import Dialer
from client.network.leader_requests import ask_leaders
from client.producer.accumulator import Accumulator
from client.producer.intake import Intake
from client.producer.open_batches import OpenBatches
from client.producer.sender import Sender
from client.producer.writer import Writer


class Fault(NamedTuple):
    """It replaces `right` by `wrong` in the source of `function`."""

    name: str
    function: object
    right: str
    wrong: str

    @contextmanager
    def planted(self):
        source, original, compiled = inspect.getsource(self.function), self.function.__code__, {}
        assert self.right in source, f"{self.function.__qualname__} has changed"
        code = compile(textwrap.dedent(source.replace(self.right, self.wrong)), original.co_filename, "exec")
        exec(code, self.function.__globals__, compiled)
        (changed,) = compiled.values()
        self.function.__code__ = getattr(changed, "fget", changed).__code__
        try:
            yield
        finally:
            self.function.__code__ = original


#: By the application that catches them.
FAULTS = {
    "writer": [
        Fault("a send passes those that wait", Intake.admit, "not self._without_room", "True"),
        Fault(
            "batches stay open while a send waits",
            OpenBatches.close_all,
            "for batch in",
            "return\n        for batch in",
        ),
        Fault("a flush leaves out waiting sends", Writer.flush, "self.intake.admissions()", "[]"),
        Fault("a commit leaves out waiting sends", Writer.commit, "self.intake.admissions()", "[]"),
        Fault("measuring a batch closes it", Accumulator.drain, "batch.builder_size_bytes", "len(batch.encoded)"),
        Fault("sequence numbers are reused", Sender._run, "raise", "self._accumulator._partitions.clear(); raise"),
        Fault("an aborted block ends normally", Writer._end_transaction, "close = True", "close = False"),
        Fault("a failure is not raised", Sender._keep_for_flush, "self._transactions is None", "False"),
        Fault("a cancelled job stays dead", Job.start, " and not self._task.done()", ""),
    ],
    "readers": [
        Fault("a loop may be left early", LastRecords.on_request, "self.is_automatic and", "False and"),
        Fault("a commit covers unreached records", LastRecords.on_commit, "self._has_poll_loop_begun", "False"),
        Fault(
            "closing counts",
            Reader.leave_out_last,
            "if self.progress",
            "self.ready.in_hand = ()\n        if self.progress",
        ),
        Fault("unmarked records are committed", Commits._begin_default, "commit_stored", "commit_returned"),
        Fault("a rewind stays in place", Reader.rewind, "self.progress.rewind()", "pass"),
        Fault(
            "a pause forgets the records in hand",
            Consumer.pause,
            "paused = ",
            "self.reader.ready.in_hand = (); paused = ",
        ),
        Fault("a listener is cut short", Rebalances._run_callback, "not is_cancelled", "True"),
        Fault("a deleted topic's records stay ready", Progress.on_topics, "self._forget(recreated)", "pass"),
        Fault("a commit has no topic id", PendingCommits.add, "topic_id(partition)", "ZERO_UUID"),
    ],
    "acknowledgers": [
        Fault("open records are committed", Progress.commit_acknowledged, "self.acknowledged()", "self.returned()"),
        Fault("a failed block acknowledges", TrackedRecord.__exit__, "exc_type is None", "True"),
        Fault("the window has no limit", Acknowledgements.room, "limit - len(window.read)", "500"),
        Fault("no start is committed", Progress.commit_starts, "not self._new_starts", "True"),
        Fault("a seek forward drops tickets", Acknowledgements.on_moved, "= may_skip", "= False"),
    ],
    "runners": [
        Fault("a key runs twice at once", RecordScheduler._add_to_partition, "if lane not in lanes", "if True"),
        Fault(
            "a retry frees its key",
            Scheduler.on_failed,
            "del self.running[job]",
            "del self.running[job]; self._reserve(job.partition, job.size_bytes); self._end(job); job.lane = None",
        ),
        Fault("a batch commits its whole poll", Stretch.finish, "accept_before(records[index].offset)", "accept()"),
        Fault("a batch overtakes a failed record", BatchScheduler._take, "if self._parked:", "if False:"),
        Fault("a revocation keeps queued records", Scheduler.revoke, "self._drop(revoked)", "pass"),
        Fault("a failure lets the key continue", runner.Worker._fail, "self._scheduler.stop()", "pass"),
        Fault("a dropped record is acknowledged", runner.Worker._give_up, "is_done=False", "is_done=True"),
        Fault("a dead letter is not awaited", DeadLetters.write, "send_and_wait", "send"),
        Fault("a second run skips dropped records", Reader.hand_over, "self.rewind()", "pass"),
    ],
    "lone_reader": [
        Fault("a poll keeps the loop", Consumer._fill_for, "await self._cluster.background.let_run()", "pass"),
        Fault(
            "a second pattern is ignored", GroupSession.subscribe_pattern, "_watcher = ", "_watcher = self._watcher or "
        ),
        Fault("a rewind resets again", Fetcher.on_committed_offset, "state.lowest_position is not None", "False"),
        Fault("leaving precedes a commit", Rebalances._leave_group, "await self._commits.wait(deadline)", "pass"),
        Fault("a former member commits", GroupSession.committer, "identity.generation < 0", "0 < 0"),
        Fault("an earlier commit wins", PendingCommits.add, "self._latest.setdefault", "{}.setdefault"),
        Fault("paused records block fetches", Fetcher.fetchable, " if state.is_active)", ")"),
        Fault("a poll decompresses everything", Fetcher.take, "max(1, ", "max(2**40, "),
    ],
    "jobs": [
        Fault("a commit leaves out the last records", Commits.begin, "self._last.on_commit()", "pass"),
        Fault("a finished loop raises", LastRecords._is_unfinished_for, "not all(", "all("),
    ],
    "copiers": [
        Fault("a former member sends offsets", Consumer.group_metadata.fget, "last_identity", "membership.identity"),
    ],
    "developer": [
        Fault("the producer id outlasts its cluster", Sender._check_ids, "is_new_cluster or recreated", "False"),
        Fault("only the cluster id is compared", Sender._check_ids, "recreated.add(name)", "pass"),
        Fault("no new coordinator is sought", Sender._check_ids, "self.session is not None", "False"),
        Fault("a vanished group is fatal", ConsumerProtocolMembership.on_response, "GROUP_ID_NOT_FOUND", "NONE"),
        Fault("any cluster is trusted", Dialer.open, "if endpoint in bootstrap_servers", "if True"),
        Fault("a local copy is trusted", Dialer._connect_or_search, " or is_doubtful", ""),
        Fault("a local copy stands in", Dialer.open, "and reached in others", "and False"),
        Fault("a refresh creates idle topics", Cluster.refresh, " and names <= self.topics_in_use.creatable()", ""),
        Fault(
            "an outage ends metadata", Cluster.refresh, "response = ", "self.metadata.forget_topics(names); response = "
        ),
    ],
    "outage": [Fault("a timeout hides the reason", ask_leaders, "is_timeout and", "False and")],
}
THREAD_FAULTS = {
    "busy_senders": [
        Fault("an append passes the record that the loop admits", sync.Producer.send, " and not handoff.drains", "")
    ],
    "callbacks": [Fault("records linger in a flush", Writer._wait_for, "with self.sender.without_linger()", "if True")],
    "interrupted_reader": [
        Fault(
            "a record is in neither place",
            ReadyRecords.take_one,
            "self.in_hand = hand = (records[0],)",
            "hand = [None]",
        )
    ],
    "steered_reader": [
        Fault(
            "ready records are copied",
            ReadyRecords.remove,
            "rest.extendleft(iter(self.records.pop, None))",
            "rest.extend(self.records)\n            self.records.clear()",
        ),
    ],
}
