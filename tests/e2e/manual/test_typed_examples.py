"""The Python examples of the client's pages pass `mypy --strict`, and the types of serializers reach the records."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.release


ROOT = Path(__file__).parents[3]
#: Strict mode reports a `type: ignore` that has no error to ignore.
INFERENCE = """
from typing import Any, assert_type

from pydantic import BaseModel

import blumfeld
from blumfeld import Json, sync


class Order(BaseModel):
    item: str


orders = sync.Producer(key_serializer=str.encode, value_serializer=Json(Order))
assert_type(orders, sync.Producer[str, Order])
orders.send("orders", b"bytes")  # type: ignore[arg-type]
sync.Producer().send("orders", {"id": 1})  # type: ignore[arg-type]
assert_type(sync.Consumer().poll()[0].value, bytes | None)
assert_type(sync.Consumer(value_deserializer=Json()).poll()[0].value, Any | None)
assert_type(next(sync.Consumer(key_deserializer=bytes.decode)).key, str | None)
assert_type(sync.ShareConsumer(value_deserializer=Json(Order)).poll()[0].value, Order | None)
assert_type(sync.Table({}, "orders", value_deserializer=Json(Order))["key"], Order)
assert_type(list(sync.Table({}, "orders")), list[bytes])
sync.Producer[str, Any](value_serializer={"orders": Json(Order), "raw": None}).send("raw", b"bytes")


async def on_asyncio() -> None:
    async for record in blumfeld.Consumer(value_deserializer=Json(Order)):
        assert_type(record, blumfeld.ConsumerRecord[bytes, Order])
"""


def test_the_examples_pass_strict_type_checks(tmp_path):
    pages = "".join((ROOT / "docs" / page).read_text() for page in ("client.md", "commits.md", "queues.md"))
    programs = [INFERENCE, *re.findall(r"```python\n(.*?)```", pages, re.DOTALL)]
    assert len(programs) > 5
    files = [tmp_path / f"example_{number}.py" for number in range(len(programs))]
    for file, program in zip(files, programs, strict=True):
        file.write_text(program)
    command = [sys.executable, "-m", "mypy", "--strict", "--follow-imports=silent", f"--cache-dir={tmp_path}", *files]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout
