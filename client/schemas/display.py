"""Schemas, their differences and the verdicts about them, as text for people. No I/O."""

import json
import re
from difflib import SequenceMatcher, unified_diff
from itertools import zip_longest
from typing import Any, Final

from client.schemas.registry import SchemaText

_REASON: Final = re.compile(r"\{errorType:'[^']*', description:'(.*)', additionalInfo:'(.*)'\}", re.DOTALL)
_LINES_AROUND: Final = 5
_CONTEXT: Final = ("{oldSchema:", "{validateFields:")


def pretty(schema: SchemaText) -> str:
    """Return the text with one attribute or field per line."""
    if schema.schema_type == "PROTOBUF":
        return schema.text.rstrip("\n")
    try:
        # A float would round the fractions, so each passes as a string that begins with half of a surrogate pair.
        text = json.dumps(json.loads(schema.text, parse_float="\ud800".__add__), indent=2, ensure_ascii=False)
    except (ValueError, RecursionError):
        return schema.text
    return re.sub('"\ud800([^"]*)"', r"\1", text)


def reference_lines(schema: SchemaText) -> list[str]:
    return [f"imports {name} from {subject} version {version}" for name, subject, version in schema.references]


def difference(old: SchemaText, new: SchemaText, old_name: str, new_name: str) -> list[str]:
    """Return the lines of a unified diff; none for equal schemas."""
    return list(unified_diff(_lines(old), _lines(new), old_name, new_name, lineterm=""))


def side_by_side(old: SchemaText, new: SchemaText) -> list[list[dict[str, Any]]]:
    """Return the rows of each changed part, with the lines around it. A side is a line's number and text, or None."""
    before, after = _lines(old), _lines(new)
    left, right = list(enumerate(before, 1)), list(enumerate(after, 1))
    return [
        [
            {"old": old_line, "new": new_line, "changed": change != "equal"}
            for change, old_start, old_end, new_start, new_end in part
            for old_line, new_line in zip_longest(left[old_start:old_end], right[new_start:new_end])
        ]
        for part in SequenceMatcher(None, before, after).get_grouped_opcodes(_LINES_AROUND)
    ]


def _lines(schema: SchemaText) -> list[str]:
    return [*reference_lines(schema), *pretty(schema).split("\n")]


def reasons(messages: list[str]) -> list[str]:
    """Turn the messages of a compatibility check into lines of `cause -> cure`, without the old schema's text."""
    matches = ((_REASON.fullmatch(each), each) for each in messages if not each.startswith(_CONTEXT))
    return [" -> ".join(filter(None, match.groups())) if match else _plain(each) for match, each in matches]


def _plain(message: str) -> str:
    return re.sub(r"^\{oldSchemaVersion: (\d+)\}$", r"the old schema is version \1", message)
