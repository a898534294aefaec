"""The blocking admin client refuses arguments of a wrong type before it sends a request."""

import pytest

from client import NewTopic, TopicPartition, sync


@pytest.mark.parametrize(
    ("method", "arguments", "message"),
    [
        ("delete_topics", ["o"], r"names must be Collection\[str\], not str"),
        ("describe_topics", [[1]], r"not list\[int\]"),
        ("create_topic", ["o"], "must be NewTopic"),
        ("create_topics", [NewTopic(name="o")], "not NewTopic"),
        ("create_partitions", ["o", "3"], "must be int"),
        ("delete_records", [{TopicPartition("o", 0): "1"}], r"not dict\[TopicPartition, str\]"),
        ("list_share_group_offsets", [None], "group_id must be str"),
    ],
)
def test_a_wrong_argument_is_named_and_nothing_is_sent(fake, method, arguments, message):
    fake.add_topic("o")
    with sync.Admin(bootstrap_servers=fake.bootstrap_servers) as admin:
        with pytest.raises(TypeError, match=message):
            getattr(admin, method)(*arguments)
        assert fake.requests == []
        assert admin.delete_topics(["o"]) == {"o": None}
