"""Evaluates each line of the standard input with an `admin` of the release under test, and prints the result as JSON.

This program runs on earlier releases, so it imports only public names.
"""

import dataclasses
import json
import sys
import time
from collections.abc import Mapping

import blumfeld
from blumfeld.sync import Admin


def plain(value):
    """Keep the names of fields and errors. Other text could look like the name of an error."""
    if isinstance(value, blumfeld.KafkaError):
        return value.code.name
    if isinstance(value, Exception):
        return {type(value).__name__: None}
    if dataclasses.is_dataclass(value):
        return {each.name: plain(getattr(value, each.name)) for each in dataclasses.fields(value)}
    if hasattr(value, "_asdict"):
        return plain(value._asdict())
    if isinstance(value, Mapping):
        return {str(key): plain(each) for key, each in value.items()}
    return [plain(each) for each in value] if isinstance(value, list | tuple | set | frozenset) else None


def main(bootstrap, sources):
    assert blumfeld.__file__.startswith(sources), blumfeld.__file__
    names = {name: getattr(blumfeld, name) for name in blumfeld.__all__}
    with Admin(bootstrap_servers=bootstrap) as admin:
        names |= {"admin": admin, "ALL": [blumfeld.TopicPartition("orders", number) for number in range(100)]}
        for line in sys.stdin:
            started_s = time.monotonic()
            try:
                result = eval(f"admin.{line}", names)
            except Exception as error:
                result = error
            print(json.dumps([time.monotonic() - started_s, json.dumps(plain(result))]), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
