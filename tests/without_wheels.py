"""Imports the tools of development that `pyproject.toml` leaves out on the newest Python, where they have no wheel."""

import os
import sys
from importlib import import_module

import pytest

from tests.levels import LEVEL_VARIABLE, PRE_MERGE


def import_or_skip(name):
    """Skip the calling test if the module is missing for that reason. Pre-merge CI skips nothing."""
    may_skip = sys.version_info >= (3, 15) and os.environ.get(LEVEL_VARIABLE) != PRE_MERGE
    return pytest.importorskip(name) if may_skip else import_module(name)
