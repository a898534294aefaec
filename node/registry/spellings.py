"""Finds the version that is a given schema in another spelling, without parsing the subject's history."""

import hashlib
from collections.abc import Callable, Iterable, Iterator

from client.schemas.format import InvalidSchema, Schema, outline
from node.registry.content import Content
from node.registry.records import Entry


def find_respelling(
    content: Content,
    entries: Iterable[Entry],
    parse: Callable[[Content], Schema],
    warn: Callable[[str], None],
    *,
    normalize: bool,
    is_lookup: bool,
) -> Entry | None:
    """Return the first of `entries` that has the fingerprint of `content`.

    At last a lookup accepts other indexes of nested Protobuf messages: writers that may not register look up the
    descriptor of a file that was registered as text.
    """

    def fingerprint(of: Content, ignore_indexes: bool) -> bytes:
        try:
            return _digest(parse(of).fingerprint(normalize=normalize, ignore_indexes=ignore_indexes))
        except InvalidSchema:
            return b""

    candidates = list(_with_outline_of(content, entries))

    def find(ignore_indexes: bool) -> Entry | None:
        own = candidates and fingerprint(content, ignore_indexes)
        key = (normalize, ignore_indexes)
        for entry in candidates if own else ():
            entry.digests[key] = entry.digests.get(key) or fingerprint(entry.content, ignore_indexes)
            if entry.digests[key] == own:
                return entry
        return None

    found = find(False)
    if found is None and is_lookup and content.schema_type == "PROTOBUF" and (found := find(True)) is not None:
        warn(
            f"a client got version {found.version} of the subject {found.subject} for a schema whose nested messages "
            "have other indexes, so records whose type is a nested message will be misread -> register the "
            "descriptor, or declare maps last"
        )
    return found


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
