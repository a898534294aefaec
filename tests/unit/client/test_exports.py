"""Whatever a public method takes or returns can be imported from `blumfeld`."""

import inspect
import re
import typing

import blumfeld
import client
from blumfeld import sync

#: The connection pool, which only the simulation passes to a constructor.
INTERNAL = {"Cluster"}


def classes_in(annotation):
    if isinstance(annotation, list):
        parts = annotation
    else:
        parts = typing.get_args(annotation)
        yield from (each for each in (typing.get_origin(annotation), annotation) if inspect.isclass(each))
    for part in parts:
        yield from classes_in(part)


def annotations_of(cls):
    yield from (hint for name, hint in typing.get_type_hints(cls).items() if not name.startswith("_"))
    for name, member in inspect.getmembers(cls):
        function = member.fget if isinstance(member, property) else member
        is_public = not name.startswith("_") or (name == "__init__" and cls.__name__ in dir(sync))
        if is_public and inspect.isfunction(function):
            yield from typing.get_type_hints(function).values()


def reachable():
    """Return our classes that the annotations of the exported classes lead to."""
    found = set()
    unvisited = [each for name in blumfeld.__all__ for each in classes_in(getattr(blumfeld, name))]
    while unvisited:
        cls = unvisited.pop()
        if cls not in found and cls.__module__.startswith(("client.", "cluster.")) and cls.__name__ not in INTERNAL:
            found.add(cls)
            unvisited += [each for annotation in annotations_of(cls) for each in classes_in(annotation)]
    return found


def test_every_class_in_a_public_signature_is_exported():
    assert {cls for cls in reachable() if getattr(blumfeld, cls.__name__, None) is not cls} == set()


def test_the_blocking_classes_have_every_public_method():
    for name in ("Producer", "Consumer", "ShareConsumer", "Table", "Admin"):
        public = {each for each in dir(getattr(blumfeld, name)) if not each.startswith("_")}
        assert public - set(dir(getattr(sync, name))) == set()


def test_type_checkers_see_the_names_that_programs_get():
    typed = re.findall(r"from (\S+) import (\w+) as \2", inspect.getsource(client))
    assert {name: module for module, name in typed} == client._EXPORTS
