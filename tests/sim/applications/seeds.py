"""Which application a seed runs."""

from tests.sim.applications.acknowledgers import acknowledgers
from tests.sim.applications.copiers import copiers
from tests.sim.applications.developer import developer
from tests.sim.applications.jobs import jobs
from tests.sim.applications.lone_reader import lone_reader
from tests.sim.applications.outage import outage
from tests.sim.applications.queue_workers import queue_workers
from tests.sim.applications.readers import readers
from tests.sim.applications.runners import runners
from tests.sim.applications.site import Site
from tests.sim.applications.writer import writer

_ROUND = [writer, readers, lone_reader, developer, acknowledgers, readers, copiers, queue_workers, jobs]
#: Pre-merge CI runs the first ten seeds.
_TURNS = [*_ROUND, outage, *_ROUND, runners, acknowledgers, *_ROUND, runners, acknowledgers]


def name_of(seed):
    return _TURNS[seed % len(_TURNS)].__name__


def run_seed(seed):
    """Raises if the client breaks the application's model."""
    Site(seed).run(_TURNS[seed % len(_TURNS)])
