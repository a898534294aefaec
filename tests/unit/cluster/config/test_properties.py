"""Tests that server.properties is parsed as Java parses it, regardless of encoding and line endings."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.config.properties import BrokerProperties, parse_properties, render_properties
from cluster.config.values import ConfigError

WANTED = {"node.id": "7", "listeners": "PLAINTEXT://h:9092"}
PLAIN = "node.id=7\nlisteners=PLAINTEXT://h:9092\n"


@pytest.mark.parametrize(
    "content",
    [
        PLAIN,
        PLAIN.replace("\n", "\r\n"),
        PLAIN.replace("\n", "\r"),
        "\ufeff" + PLAIN,
        PLAIN.encode(),
        PLAIN.encode("utf-8-sig"),
        PLAIN.replace(":", "\\:"),
        PLAIN.replace("=", " = "),
        PLAIN.replace("=", ": "),
        PLAIN.replace("=", "\t"),
        PLAIN.replace("h:", "\\u0068:"),
        PLAIN + "#comment \\\n",
        "listeners=PLAINTEXT://h:9092\nnode.id=7\\",
        "listeners=PLAINTEXT://h:9092\nnode.id=7\\\n",
        "node.id=7\nlisteners=PLAINTEXT\\\n   ://h\\\r\n\t:9092",
        "! a comment\n\n   \n" + PLAIN,
        "node\\.id=7\nlisteners=PLAINTEXT://h:9092",
        "node.id=1\n" + PLAIN,
    ],
)
def test_equivalent_files_parse_to_the_same_values(content: str | bytes) -> None:
    assert parse_properties(content, "f") == WANTED


@pytest.mark.parametrize(
    "encoding", ["cp1252", "iso-8859-15", "mac-roman", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
)
@pytest.mark.parametrize("value", ["€", "Zürich"])
def test_a_file_in_another_encoding_is_refused_without_quoting_it(encoding, value):
    with pytest.raises(ConfigError, match=r"^server\.properties .* save the file as UTF-8$") as raised:
        parse_properties(f"node.id=7\npassword=secret{value}\n".encode(encoding), "server.properties")
    assert "secret" not in str(raised.value)


def test_the_refusal_names_the_line_that_is_not_utf_8():
    with pytest.raises(ConfigError, match="line 3"):
        parse_properties("a=ü\n\n".encode("utf-8-sig") + "ü=b".encode("cp1252"), "f")


@pytest.mark.parametrize(
    ("content", "value"),
    [
        ("k=a\\\\b", "a\\b"),
        ("k=a\\tb", "a\tb"),
        ("k=a\\qb", "aqb"),
        ("k=a\\\\", "a\\"),
        ("k=a=b:c d", "a=b:c d"),
        ("k", ""),
        ("k=", ""),
        ("k=a # no comment", "a # no comment"),
        ("k=Zürich".encode(), "Zürich"),
        ("k=a\x0bb\x85c\u2028d", "a\x0bb\x85c\u2028d"),
        ("k=a\\\n\nj=1", "a"),
    ],
)
def test_values_are_parsed_as_in_java(content: str | bytes, value: str) -> None:
    assert parse_properties(content, "f")["k"] == value


@pytest.mark.parametrize(
    ("content", "words"),
    [
        ("a=1\n=2\n", "f:2: the line has no key"),
        ("a=1\nb=\\u12\n", "f:2: \\u must be followed by four hexadecimal digits"),
        (b"\x7fELF\0\0\0\1\2\3", "f has NUL bytes"),
    ],
)
def test_refused(content: str | bytes, words: str) -> None:
    with pytest.raises(ConfigError) as caught:
        parse_properties(content, "f")
    assert words in str(caught.value)


@given(st.dictionaries(st.sampled_from(["a", "b.c"]), st.text().map(str.strip)))
def test_rendered_properties_round_trip(values: dict[str, str]) -> None:
    assert parse_properties(render_properties(values), "f") == values


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("queued.max.request.bytes", "-1", 64 * 2**20),
        ("connections.max.idle.ms", "-1", 2**63 - 1),
        ("replica.fetch.max.bytes", str(64 * 2**20), 16 * 2**20),
        ("replica.fetch.max.bytes", "0", 4096),
        ("message.max.bytes", str(64 * 2**20), 64 * 2**20),
        ("log.retention.bytes", "-2", -2),
        ("log.retention.ms", "+5", 5),
        ("log.retention.hours", "-7", -7),
        ("num.partitions", " 03 ", 3),
        ("group.consumer.migration.policy", "BIDIRECTIONAL", "bidirectional"),
        ("group.initial.rebalance.delay.ms", "-1", 0),
    ],
)
def test_values_that_kafka_accepts_are_accepted(key: str, text: str, value: object) -> None:
    assert BrokerProperties.of({key: text}).get(key) == value


@pytest.mark.parametrize("text", ["", "+", "+-5", "1_000", "1e3", "٣", "5 6", "0x10", "9" * 30])
def test_an_invalid_number_is_rejected(text: str) -> None:
    with pytest.raises(ConfigError, match=r"num\.partitions"):
        BrokerProperties.of({"num.partitions": text})


def test_kafka_keys_without_effect_are_listed_in_one_warning() -> None:
    given = {"offsets.load.buffer.size": "2", "socket.send.buffer.bytes": "1", "num.replica.fetchers": "2"}
    (warning,) = BrokerProperties.of(given).warnings
    assert "no effect in Blumfeld: offsets.load.buffer.size, socket.send.buffer.bytes" in warning


def test_an_unsupported_authorizer_is_rejected() -> None:
    """If the key were ignored, the operator would assume that requests are being authorized."""
    with pytest.raises(ConfigError, match=r"authorizer\.class\.name.*it takes one of org\.apache.*StandardAuthorizer"):
        BrokerProperties.of({"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"})


def test_super_user_names_may_contain_commas() -> None:
    given = {"super.users": "User:CN=alice,O=example; User:bob;"}
    assert BrokerProperties.of(given).list("super.users") == ("User:CN=alice,O=example", "User:bob")
    with pytest.raises(ConfigError, match=r"super\.users.*User:alice;User:bob"):
        BrokerProperties.of({"super.users": "alice"})
