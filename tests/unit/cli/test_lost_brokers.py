"""`cluster give-up` elects only where the named brokers are all that is missing."""

from cli.cluster.lost_brokers import can_go_on, format_summary
from cli.topic.unclean import Outlook
from cluster.ids import TopicPartition


def outlook(number, replicas, up, **known):
    return Outlook(partition=TopicPartition("t", number), replicas=replicas, up=up, **known)


def test_the_summary_has_one_line_for_each_outcome():
    outlooks = [
        outlook(0, (1, 3), (1,), end_offsets={1: 10}, commits={"audit": 10}),
        outlook(1, (1, 3), (1,), end_offsets={1: 10}, commits={"audit": 14}),
        outlook(2, (1, 2, 3), (1,)),
        outlook(3, (2, 3), ()),
        outlook(4, (3,), ()),
    ]
    assert [can_go_on(each, {3}) for each in outlooks] == [True, True, False, False, False]
    assert [can_go_on(each, {2, 3}) for each in outlooks] == [True, True, True, False, False]
    assert [line.partition(" ->")[0] for line in format_summary(outlooks, {3}).splitlines()] == [
        "elects: the most complete live replica of 2 partitions in 1 topic",
        "loses: any records that only broker 3 had; their number is unknown",
        "loses at least, as groups or other replicas show: t/1 (4 offsets)",
        "leaves waiting for broker 2: t/2, t/3",
        "leaves without any replica: t/4",
    ]


def test_a_running_broker_is_not_given_up(fake, run):
    result = run("cluster", "give-up", "3")
    assert (result.exit_code, "broker 3 is running" in result.stderr) == (1, True)
    fake.fenced.add(3)
    assert run("cluster", "give-up", "3", "--dry-run").stdout == "no partition waits for broker 3\n"


def test_a_broker_that_never_existed_is_refused(run):
    result = run("cluster", "give-up", "9")
    assert (result.exit_code, "broker 9 is not in the cluster" in result.stderr) == (1, True)
