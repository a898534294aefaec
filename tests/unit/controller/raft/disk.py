"""The simulation's disk, with direct access to its files and a crash at a chosen change."""

from tests.sim.simulator.disk import Folder, Health, Medium, SimDisk
from tests.sim.simulator.loop import Process, ProcessExit


class VoterDisk(SimDisk):
    """The change that ends `countdown` raises ProcessExit. The disk stays usable, as for the voter's next start."""

    def __init__(self, seed=0):
        process = Process("voter", "machine")
        process.crash = _exit
        super().__init__(Medium(seed), process)
        self.medium.health = Health(sync_s=(0, 0))

    def read(self, path):
        return bytes(self.medium.files()[path].content)

    def put(self, path, content):
        """Make `content` the durable content of the file at `path`."""
        directory = path.rpartition("/")[0]
        if directory:
            self.mkdir(directory)
        file = self.open(path, create=True)
        file.truncate(0)
        file.pwrite([content], 0)
        file.sync()
        for each in (directory, ""):
            self.fsync_dir(each)

    def wipe(self):
        self.medium.root = Folder()


def _exit():
    raise ProcessExit
