"""The tables in docs/protocol.md count each test once, and have the reasons of expectations.toml."""

import re

import pytest

from tests.kafka_suite.build import ROOT
from tests.kafka_suite.expectations import EXPECTATIONS_FILE, Expectation, Kind, parse_expectations
from tests.kafka_suite.page import BEGIN, END, render, with_tables


def test_the_tables_count_each_test_once():
    counts = {
        Expectation(Kind.NOT_STARTED, "Kerberos", ()): 74,
        Expectation(Kind.DIFFERENCE, "why", (), blumfeld="ours", kafka="theirs"): 2,
        Expectation(Kind.TIMING, "a race", ()): 1,
        Expectation(Kind.FAILED, "wording", ()): 27,
    }
    assert render("Title:", list(counts), 1400, counts).splitlines() == [
        "Title:",
        "",
        "| Outcome | Tests |",
        "|---|---|",
        "| **passed** | **1,400** |",
        "| failed: wording | 27 |",
        "| failed: a deliberate difference, listed below | 2 |",
        "| failed: depends on timing | 1 |",
        "| not started: Kerberos | 74 |",
        "| all | 1,504 |",
        "",
        "| Blumfeld | Apache Kafka | Reason | Tests |",
        "|---|---|---|---|",
        "| ours | theirs | why | 2 |",
    ]


def test_only_the_text_between_the_markers_is_replaced():
    assert with_tables(f"a\n{BEGIN}\nold\n{END}\nb", "new") == f"a\n{BEGIN}\nnew\n{END}\nb"
    with pytest.raises(ValueError, match="lacks the markers"):
        with_tables(f"a\n{END}\nb", "new")


def test_the_manual_has_the_rows_of_the_committed_expectations():
    def rows_without_counts(text):
        return re.findall(r"^(\| .*)\| [*\d,]+ \|$", text, re.MULTILINE)

    published = (ROOT / "docs" / "protocol.md").read_text().partition(BEGIN)[2].partition(END)[0]
    rendered = render("", parse_expectations(EXPECTATIONS_FILE.read_text()), 0, {})
    assert rows_without_counts(published) == rows_without_counts(rendered), "make kafka-tests writes these tables"
