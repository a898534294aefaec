"""Describes which build of Blumfeld is installed. See docs/adr/0005-compiled.md."""

from cluster.records import survey, varint


def describe_build() -> str:
    if not survey.HAS_C_WALK:
        return "plain Python build, slow for batches: reinstall with a C compiler and Python's headers"
    if varint.__file__.endswith(".py"):
        return "tuned build: records are checked in C"
    return "tuned build, fully compiled: records are checked in C, and writes and fetches are compiled with mypyc"
