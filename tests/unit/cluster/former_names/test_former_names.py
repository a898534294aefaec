"""Programs that use the former names of modules, functions, classes and attributes keep working, with a warning."""

import asyncio
import inspect
import subprocess
import sys
from dataclasses import is_dataclass
from importlib import import_module

import pytest

from cluster.former_names.tables import MOVED, RENAMED, REPLACED_BY_PACKAGE
from tools.registry_target import RegistryTarget
from tools.target import Target

pytestmark = pytest.mark.filterwarnings("ignore:.* has a new name:DeprecationWarning")

ALIASES = [(module, former, current) for module, names in RENAMED.items() for former, current in names.items()]


@pytest.mark.long
@pytest.mark.parametrize(("former", "current"), (MOVED | REPLACED_BY_PACKAGE).items())
def test_a_former_module_has_the_same_objects(former, current):
    old, new = import_module(former), import_module(current)
    public = [name for name in (*vars(new), *RENAMED.get(current, ())) if name.isidentifier() and name[0] != "_"]
    starred = {}
    exec(f"from {former} import *", starred)
    assert public
    for name in public:
        assert getattr(old, name) is getattr(new, name), name
    for name in getattr(new, "__all__", public):
        assert starred[name] is getattr(new, name), name


@pytest.mark.long
@pytest.mark.parametrize(("module_name", "former", "current"), ALIASES)
def test_a_former_name_is_an_alias_of_the_current_name(module_name, former, current):
    module = import_module(module_name)
    (class_name, _, alias), attribute = former.rpartition("."), current.rpartition(".")[2]
    if not class_name:
        assert getattr(module, former) is getattr(module, current)
        return
    owner = getattr(module, class_name)
    definition = getattr(owner if "." in current else module, attribute, None)
    if inspect.isfunction(definition):
        assert getattr(owner, alias).__wrapped__ is definition
    elif isinstance(definition, property):
        assert inspect.getclosurevars(getattr(owner, alias).fget).nonlocals["definition"] is definition
    elif issubclass(owner, tuple):
        instance = owner._make(range(len(owner._fields)))
        assert getattr(instance, alias) == getattr(instance, attribute)
    else:
        assert definition is not None or f"self.{attribute}" in inspect.getsource(owner.__init__)
        instance = owner.__new__(owner)
        object.__setattr__(instance, attribute, "value")
        assert getattr(instance, alias) == "value"
        if not (is_dataclass(owner) and owner.__dataclass_params__.frozen):
            setattr(instance, alias, "changed")
            assert getattr(instance, attribute) == "changed"


@pytest.mark.long
def test_each_kind_of_use_warns_at_its_own_line_and_current_names_do_not():
    program = """\
from client.group.poll_timer import PollTimer; from client.producer import producer; import cli.main
import client.retry
from client.producer import Producer
from client.group.poll_timer import Attendance
timer = Attendance(1000); timer.on_poll_end(0); timer.give_up()
assert not timer.is_present
class Lenient(PollTimer): overdue_ms = 1
"""
    done = subprocess.run([sys.executable, "-P", "-c", program], capture_output=True, text=True, check=True)
    lines = [line.replace(" DeprecationWarning:", "") for line in done.stderr.splitlines() if line[0] != " "]
    assert all(line.endswith(" (since 0.3.0; the old name keeps working)") for line in lines)
    assert [line.partition(" (since")[0] for line in lines] == [
        "<string>:2: client.retry has a new name: client.network.retry",
        "<string>:3: client.producer.Producer has a new name: client.producer.producer.Producer",
        "<string>:4: client.group.poll_timer.Attendance has a new name: PollTimer",
        "<string>:5: PollTimer.give_up has a new name: PollTimer.mark_expired",
        "<string>:6: PollTimer.is_present has a new name: PollTimer.is_active",
        "<string>:7: PollTimer.overdue_ms has a new name: PollTimer.expires_at_ms",
    ]


def test_an_override_under_the_former_name_is_called():
    from client.group.attendance import Attendance

    class Lenient(Attendance):
        @property
        def overdue_ms(self):
            return super().overdue_ms + 500

    timer = Lenient(1000)
    timer.on_poll_end(0)
    assert (timer.is_overdue(1500), timer.is_overdue(1501)) == (False, True)


def test_importing_a_name_that_never_existed_fails():
    with pytest.raises(ImportError):
        import_module("client.nothing")
    with pytest.raises(ImportError):
        from client.producer import Nothing  # noqa: F401
    with pytest.raises(ImportError):
        from client.errors import nothing  # noqa: F401


@pytest.mark.long
def test_a_former_entry_point_still_runs():
    def outcome(name):
        done = subprocess.run([sys.executable, "-P", "-m", name], capture_output=True, text=True)
        return done.returncode, done.stderr.splitlines()[-1:]

    assert outcome("node.keeper") == outcome(MOVED["node.keeper"])


def test_the_former_session_of_the_console_controls_a_local_cluster(tmp_path):
    from node.console.session import Session

    async def actions():
        target = Target(bootstrap_servers="127.0.0.1:1", timeout_ms=1000, settings={})
        return Session(RegistryTarget(target=target, directory=tmp_path)).nodes.actions

    assert "kill" in asyncio.run(actions())
