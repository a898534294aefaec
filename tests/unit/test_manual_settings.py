"""`config check` accepts every example of a node's settings in the manual. Those in scripts run with their pages."""

import re
from pathlib import Path

import pytest

from cli.nodes.config_check import check_settings
from node.runtime.settings import read_settings
from testkit.local.certificate_authority import make_certificates
from tests.e2e.manual.pages import section

DOCS = Path(__file__).parents[2] / "docs"
EXAMPLES = [
    pytest.param(block, id=f"{page.name}: {block.partition('=')[0]}")
    for page in sorted(DOCS.glob("*.md"))
    for language, block in re.findall(r"^```(\w*)\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE)
    if language in ("", "properties") and re.match(r"(#.*\n)*([a-z][\w.]*|KAFKA_\w+)=", block)
]


def test_the_examples_are_found():
    assert len(EXAMPLES) >= 6


@pytest.mark.long
@pytest.mark.parametrize("example", EXAMPLES)
def test_an_example_is_valid(example, tmp_path):
    assert " #" not in example, "a comment after a value is a part of the value"
    for name in re.findall(r"keystore.location=/etc/blumfeld/(.*)", example):
        make_certificates(tmp_path / "ca.pem", {1: tmp_path / name}, "127.0.0.1")
    variables = dict(re.findall(r"^(KAFKA_\w+)=(.*)", example, re.MULTILINE))
    (file := tmp_path / "server.properties").write_text(example.replace("/etc/blumfeld", str(tmp_path)))
    image = {"BLUMFELD_IMAGE": "1"} if variables else {}
    errors, lines = check_settings(read_settings(None if variables else file, (), variables | image))
    assert not errors
    assert not [line for line in lines if "is not a known key" in line]


def test_each_limit_of_the_guarantees_names_its_cause():
    lines = section("guarantees.md", "What is not guaranteed").splitlines()[5:]
    rows = [line.strip("|").split(" | ") for line in lines]
    assert rows
    assert [row for row in rows if len(row) != 3 or not row[2].strip()] == []
