"""Schemas, their differences and the verdicts about them, as text for people. No I/O."""

import json
import re
from difflib import unified_diff
from typing import Final

from client.schemas.registry import SchemaText

_REASON: Final = re.compile(r"\{errorType:'[^']*', description:'(.*)', additionalInfo:'(.*)'\}", re.DOTALL)
_CONTEXT: Final = ("{oldSchema:", "{validateFields:")


def pretty(schema: SchemaText) -> str:
    """Return the text with one attribute or field per line."""
    if schema.schema_type == "PROTOBUF":
        return schema.text.rstrip("\n")
    try:
        return json.dumps(json.loads(schema.text), indent=2, ensure_ascii=False)
    except (ValueError, RecursionError):
        return schema.text


def reference_lines(schema: SchemaText) -> list[str]:
    return [f"imports {name} from {subject} version {version}" for name, subject, version in schema.references]


def difference(old: SchemaText, new: SchemaText, old_name: str, new_name: str) -> list[str]:
    """Return the lines of a unified diff; none for equal schemas."""
    before, after = ([*reference_lines(each), *pretty(each).split("\n")] for each in (old, new))
    return list(unified_diff(before, after, old_name, new_name, lineterm=""))


def reasons(messages: list[str]) -> list[str]:
    """Turn the messages of a compatibility check into lines of `cause -> cure`, without the old schema's text."""
    matches = ((_REASON.fullmatch(each), each) for each in messages if not each.startswith(_CONTEXT))
    return [" -> ".join(filter(None, match.groups())) if match else _plain(each) for match, each in matches]


def _plain(message: str) -> str:
    return re.sub(r"^\{oldSchemaVersion: (\d+)\}$", r"the old schema is version \1", message)
