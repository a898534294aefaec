"""Runs one row of the guarantees on real nodes of a release, and collects their warnings. Needs root."""

import asyncio
import logging
import os
import tempfile
from pathlib import Path

from cluster.diagnostics.outage import NO_MAJORITY
from tests.chaos.lab import Lab
from tests.chaos.site import DEFAULTS, WRONG_CLOCKS, Site
from tests.compare_release.facts import ROW_FAILS, Observation, warning_kinds
from tests.e2e.harness import logged_warnings
from tests.guarantees import rows

#: Warnings that are due at about the time when the row stops their node, so that they depend on the machine's load.
_RACING_WARNINGS = {rows.two_nodes_lose_power: (NO_MAJORITY,)}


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
        return Observation(frozenset({outcome, *compared_warnings(row, logged_warnings(lab.local.nodes))}))


def compared_warnings(row, lines):
    racing = _RACING_WARNINGS.get(row, ())
    return warning_kinds(line for line in lines if not any(text in line for text in racing))
