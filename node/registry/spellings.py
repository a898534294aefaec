"""Finds the version that is a given schema in another spelling, without parsing the subject's history."""

import hashlib
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from client.schemas.format import InvalidSchema, Schema, outline
from node.registry.content import Content
from node.registry.records import Entry


class Leniency(NamedTuple):
    """The arguments of `Schema.fingerprint`."""

    normalize: bool
    ignore_indexes: bool = False
    ignore_dropped: bool = False


def respellings(
    content: Content, entries: Iterable[Entry], parse: Callable[[Content], Schema], leniency: Leniency
) -> Iterator[Entry]:
    """Yield those of `entries` that have the fingerprint of `content`."""

    def fingerprint(of: Content) -> bytes:
        try:
            return _digest(parse(of).fingerprint(**leniency._asdict()))
        except InvalidSchema:
            return b""

    candidates = list(_with_outline_of(content, entries))
    own = fingerprint(content) if candidates else b""
    if not own:
        return
    for entry in candidates:
        entry.digests[leniency] = entry.digests.get(leniency) or fingerprint(entry.content)
        if entry.digests[leniency] == own:
            yield entry


def _with_outline_of(content: Content, entries: Iterable[Entry]) -> Iterator[Entry]:
    """A name that one version lacks, older ones mostly lack too, and searching for it is quicker than an outline."""
    own = outline(content.schema_type, content.text)
    names = [word for word in own.split() if word.isascii() and word.isidentifier()]
    wanted, telling_name = _digest(own), ""
    for entry in entries:
        if entry.content.references != content.references:
            # `content` may define the types that this version imports.
            if set(outline(content.schema_type, entry.content.text).split()) <= set(own.split()):
                yield entry
            continue
        if "outline" not in entry.digests and telling_name in entry.content.text:
            other = outline(content.schema_type, entry.content.text)
            entry.digests["outline"] = _digest(other)
            telling_name = max(set(names).difference(other.split()), default=telling_name)
        if entry.digests.get("outline") == wanted:
            yield entry


def _digest(text: str) -> bytes:
    return hashlib.sha256(text.encode(errors="backslashreplace")).digest()
