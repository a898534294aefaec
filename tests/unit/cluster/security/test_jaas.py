"""Tests that `sasl.jaas.config` is parsed as in Java, and that errors never show a value."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st

from cluster.security.jaas import JaasError, LoginModule, parse, parse_file, render

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"


@pytest.mark.parametrize(
    ("text", "options"),
    [
        (f'{PLAIN} required username="admin" password="admin-secret" user_admin="admin-secret";',
         {"username": "admin", "password": "admin-secret", "user_admin": "admin-secret"}),
        (f"{PLAIN} required;", {}),
        (f"{PLAIN}\n  Required\n  user_al-ice=se$cret ;", {"user_al-ice": "se$cret"}),
        (f'{PLAIN} required /* ; */ a="b" // the end;\n;', {"a": "b"}),
        (f"{PLAIN} required 'two words'='it\"s \\t\\101\\9';", {"two words": 'it"s \tA9'}),
        (f'{PLAIN} required a= "1"b="2" a="3";', {"a": "3", "b": "2"}),
        (f'KafkaServer {{\n {PLAIN} required\n a="b";\n}};', {"a": "b"}),
    ],
)  # fmt: skip
def test_configs_that_kafka_accepts_are_accepted(text: str, options: dict[str, str]) -> None:
    assert parse(text) == LoginModule(PLAIN, "required", options)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("", "names no login module"),
        (" ;", "does not begin with the class"),
        (f"{PLAIN} username=SECRET;", "does not begin with the class"),
        (f'{PLAIN} required password="SECRET"', "does not end with a semicolon"),
        (f'{PLAIN} required password="SECRET;', "a quote at character 75 that is not closed"),
        (f"{PLAIN} required password=SECRET!SECRET;", "cannot be read from character 81 on"),
        (f"{PLAIN} required password=1SECRET;", "put values in double quotes"),
        (f"{PLAIN} required a=b password=SECRET SECRET;", "text after option 2"),
        (f"{PLAIN} required a=b =SECRET;", "text after option 1"),
        (f"{PLAIN} required SECRET;", "text after required"),
        (f"{PLAIN} required a=b; {PLAIN} required;", "one login module"),
    ],
)
def test_an_invalid_config_is_rejected_without_showing_a_value(text: str, words: str) -> None:
    with pytest.raises(JaasError) as caught:
        parse(text)
    assert words in str(caught.value)
    assert "SECRET" not in str(caught.value)


def test_repr_of_a_module_does_not_show_its_options() -> None:
    assert "SECRET" not in repr(parse(f"{PLAIN} required password=SECRET;"))


NAMES = st.text(min_size=1)


@given(st.dictionaries(NAMES, st.text()))
def test_any_text_can_be_quoted(options: dict[str, str]) -> None:
    def quoted(text: str) -> str:
        escapes = {"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"}
        return '"' + "".join(escapes.get(letter, letter) for letter in text) + '"'

    text = " ".join(f"{quoted(name)}={quoted(value)}" for name, value in options.items())
    assert parse(f"{PLAIN} required {text};").options == options


@given(st.dictionaries(st.text(), st.text()))
def test_a_rendered_module_round_trips(options: dict[str, str]) -> None:
    assert parse(render(LoginModule(PLAIN, "required", options))).options == options


def test_a_file_has_modules_in_sections() -> None:
    sections = parse_file(f"""
        // Of the brokers.
        KafkaServer {{
            {PLAIN} required username="admin" password=";}}" user_admin="a b";
            {SCRAM} required;
        }};
        sasl_ssl.KafkaServer {{ {PLAIN} required user_bob=x; }};
        Client {{ }}
    """)
    assert {name: [(module.name, dict(module.options)) for module in found] for name, found in sections.items()} == {
        "KafkaServer": [(PLAIN, {"username": "admin", "password": ";}", "user_admin": "a b"}), (SCRAM, {})],
        "sasl_ssl.KafkaServer": [(PLAIN, {"user_bob": "x"})],
        "Client": [],
    }


@pytest.mark.parametrize(
    "text", [f"{PLAIN} required;", "KafkaServer", "KafkaServer {", f"A {{ {PLAIN} required }}", "{};", "A { B; };"]
)
def test_an_invalid_file_is_rejected(text: str) -> None:
    with pytest.raises(JaasError):
        parse_file(text)


@given(st.text(alphabet="ab \"'\\=;{}/*\n1-é"))
def test_any_file_is_parsed_or_rejected(text: str) -> None:
    with suppress(JaasError):
        parse_file(text)


@given(st.text(alphabet="ab \"'\\=;{}/*\n1-é"))
def test_any_text_is_parsed_or_rejected(text: str) -> None:
    try:
        parse(f"{PLAIN} required {text}")
    except JaasError:
        pass
