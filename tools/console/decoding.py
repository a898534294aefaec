"""The decodings that a request asks for."""

from client.schemas.records.decodings import DECODINGS
from tools.http.arguments import Arguments
from tools.search.decoding import (
    AUTOMATIC,
    NOT_DECODED,
    DecodedRecord,
    Decodings,
    Outcome,
    Plain,
    RecordDecoding,
    readable,
)

#: The names that were released in this module stay importable.
__all__ = ["AUTOMATIC", "NOT_DECODED", "DecodedRecord", "Decodings", "Outcome", "Plain", "RecordDecoding", "readable"]
__all__ += ["decodings_of"]


def decodings_of(arguments: Arguments) -> Decodings:
    return arguments.choice("key_as", DECODINGS, "auto"), arguments.choice("value_as", DECODINGS, "auto")
