"""Programs that use the former names of the client's functions, classes and attributes keep working."""

import inspect
from importlib import import_module
from operator import attrgetter

import pytest

from cluster.renamed import RENAMED

ALIASES = [(module, former, current) for module, names in RENAMED.items() for former, current in names.items()]


@pytest.mark.parametrize(("module_name", "former", "current"), ALIASES)
def test_a_former_name_is_an_alias_of_the_current_name(module_name, former, current):
    module = import_module(module_name)
    class_name, _, attribute = current.rpartition(".")
    owner = getattr(module, class_name) if class_name else module
    if owner is module or hasattr(owner, attribute):
        assert attrgetter(former)(module) is getattr(owner, attribute)
        return
    assert f"self.{attribute}" in inspect.getsource(owner.__init__)
    instance, alias = owner.__new__(owner), former.rpartition(".")[2]
    setattr(instance, alias, "value")
    assert getattr(instance, attribute) == getattr(instance, alias) == "value"


def test_a_former_name_is_found_in_the_former_module():
    from client.group.attendance import Attendance

    timer = Attendance(1000)
    timer.on_poll_end(0)
    assert (timer.is_present, timer.overdue_ms) == (True, 1001)
    timer.give_up()
    assert not timer.is_present


def test_an_override_under_the_former_name_is_called():
    from client.group.attendance import Attendance

    class Lenient(Attendance):
        @property
        def overdue_ms(self):
            return super().overdue_ms + 500

    timer = Lenient(1000)
    timer.on_poll_end(0)
    assert (timer.is_overdue(1500), timer.is_overdue(1501)) == (False, True)
