"""Programs that use the former names of modules keep working."""

import subprocess
import sys
from importlib import import_module

import pytest

from cluster.moved_modules import MOVED


@pytest.mark.parametrize("former", MOVED)
def test_a_former_name_gives_the_same_objects(former):
    old, new = import_module(former), import_module(MOVED[former])
    public = [name for name in vars(new) if not name.startswith("_")]
    starred = {}
    exec(f"from {former} import *", starred)
    assert public
    for name in public:
        assert getattr(old, name) is getattr(new, name) is starred[name], name


def test_importing_a_name_that_never_existed_fails():
    with pytest.raises(ImportError):
        import_module("client.nothing")
    with pytest.raises(ImportError):
        from client.producer import Nothing  # noqa: F401


def test_a_former_entry_point_still_runs():
    def outcome(name):
        done = subprocess.run([sys.executable, "-P", "-m", name], capture_output=True, text=True)
        return done.returncode, done.stderr.splitlines()[-1:]

    assert outcome("node.keeper") == outcome(MOVED["node.keeper"])
