"""proto/ declares every call between nodes."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[4]
#: Released brokers send these calls in layouts that are not protobuf. The list does not grow.
RAW_CALLS = {
    *(f"Broker/{name}" for name in ("Ask", "ReadClock", "ReadCopy", "ReadHistory", "ReadRemovals")),
    *("Broker/ReportOffsets", "Broker/RestorePoint", "Node/Login"),
}


def declared_calls():
    """Return the signature of each call by its service and name."""
    text = "".join(path.read_text() for path in sorted((ROOT / "proto").glob("*.proto")))
    return {
        f"{service}/{name}": signature
        for service, body in re.findall(r"^service (\w+) \{\n(.*?)^\}", text, re.MULTILINE | re.DOTALL)
        for name, signature in re.findall(r"^ *rpc (\w+)(\(.*);", body, re.MULTILINE)
    }


def test_the_calls_that_the_code_names_are_those_that_are_declared():
    paths = [path for package in ("broker", "cluster", "controller", "node") for path in (ROOT / package).rglob("*.py")]
    named = {call for path in paths for call in re.findall(r'"[a-z]+\.([A-Z]\w+/[A-Z]\w+)"', path.read_text())}
    assert named == declared_calls().keys()


def test_a_new_call_has_protobuf_messages():
    assert {call for call, signature in declared_calls().items() if re.search(r"\bRaw\b", signature)} == RAW_CALLS
