"""Tests what all C modules have in common."""

import shutil
import subprocess
import sysconfig
from pathlib import Path

import pytest

from cluster.records.survey import HAS_C_WALK

SOURCES = sorted((Path(__file__).parents[3] / "cluster").glob("*/*.c"))


@pytest.mark.long
@pytest.mark.skipif(not HAS_C_WALK or not shutil.which("cc"), reason="needs a C compiler and Python's headers")
@pytest.mark.skipif(bool(sysconfig.get_config_var("Py_GIL_DISABLED")), reason="needs a Python with the GIL")
@pytest.mark.parametrize("is_free_threaded", [False, True])
@pytest.mark.parametrize("source", SOURCES, ids=[source.name for source in SOURCES])
def test_a_module_asks_for_the_limited_api_only_where_python_has_it(source, is_free_threaded):
    options = ["-E", "-dM", "-I", sysconfig.get_path("include"), *["-DPy_GIL_DISABLED"] * is_free_threaded]
    macros = subprocess.check_output(["cc", *options, source], text=True)
    assert ("#define Py_LIMITED_API" in macros) != is_free_threaded
