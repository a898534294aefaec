"""What `topic elect --unclean` says about the candidates and the loss."""

from cli.topic.unclean import Outlook, format_outlook
from cluster.ids import TopicPartition
from cluster.metadata.log_ends import LogEnd


def shown(up, logs=None, **known):
    logs = {broker: LogEnd(last_epoch=epoch, end_offset=end) for broker, (epoch, end) in (logs or {}).items()}
    known.setdefault("end_offsets", {broker: log.end_offset for broker, log in logs.items()})
    return format_outlook(Outlook(partition=TopicPartition("t", 0), replicas=(1, 2, 3), up=up, logs=logs, **known))


def test_each_log_is_shown_and_a_group_gives_a_lower_bound():
    assert shown((2, 3), {2: (0, 10), 3: (1, 20)}, commits={"audit": 5, "billing": 26}).splitlines() == [
        "t/0 has no leader",
        "BROKER  STATE  LAST EPOCH  END OFFSET",
        "1       down   ?           ?",
        "2       up     0           10",
        "3       up     1           20",
        "elects: broker 3, the most complete log that is up",
        "loses: an unknown number of records, among them all from offset 20 on: broker 1 is down and may have more -> "
        "start it instead, if you can",
        "loses: at least 6 offsets, if group 'billing' has read up to its committed offset 26",
    ]


def test_a_longer_log_of_an_older_epoch_is_a_loss():
    assert "at least 10 offsets of an older leader epoch on broker 2" in shown((2, 3), {2: (0, 30), 3: (1, 20)})


def test_a_log_that_was_copied_after_all_records_were_deleted_is_not_called_older():
    text = shown((2, 3), {2: (1, 3), 3: (-1, 13)})
    assert "older leader epoch" not in text
    assert "elects: broker 3" in text
    assert "broker 2 is elected" not in text


def test_the_loss_is_unknown_even_if_every_replica_is_up():
    assert "unknown number" in shown((1, 2, 3), {1: (-1, 0), 2: (0, 10), 3: (0, 10)})


def test_no_winner_is_named_for_a_cluster_that_does_not_compare_logs():
    text = shown((2, 3), end_offsets={2: 10, 3: 20})
    assert "elects: one of brokers 2,3, maybe without comparing" in text
    assert "all from offset 20 on" in text


def test_no_offset_is_claimed_while_a_candidate_is_unknown_or_offline():
    assert "from offset" not in shown((2, 3), {2: (0, 10)})
    text = shown((2,), {2: (-1, -1)})
    assert "log offline" in text
    assert "from offset" not in text


def test_nothing_is_elected_without_a_live_replica():
    assert shown(()).endswith("elects: no broker, because no replica is up")
