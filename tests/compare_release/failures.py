"""Runs one row of the guarantees on real nodes of a release, and collects their warnings. Needs root."""

import asyncio
import logging
import os
import tempfile
from pathlib import Path

from tests.chaos.lab import Lab
from tests.chaos.test_guarantees import DEFAULTS, WRONG_CLOCKS, Site
from tests.compare_release.facts import ROW_FAILS, Observation, warning_kinds
from tests.e2e.harness import logged_warnings


def observe_row(row, sources):
    """Call this in a process of its own, because a lab's resources are named after its process."""
    os.environ["PYTHONPATH"] = str(sources)
    logging.disable()
    with (
        tempfile.TemporaryDirectory() as directory,
        Lab(Path(directory), settings=DEFAULTS, intercepted=row in WRONG_CLOCKS) as lab,
    ):
        try:
            asyncio.run(row(Site(lab)))
            outcome = "the guarantee holds"
        except Exception as error:
            outcome = f"{ROW_FAILS} with {type(error).__name__}"
        return Observation(frozenset({outcome, *warning_kinds(logged_warnings(lab.local.nodes))}))
