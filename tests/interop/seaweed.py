"""Runs SeaweedFS, a real S3 server, on the loopback interface.

Without keys obstore asks the cloud's metadata service for some. So a test always gives keys, and an endpoint on the
loopback interface.
"""

import asyncio
import os
import shutil
import subprocess
from contextlib import contextmanager

import pytest

from cluster.config.store import parse_store_url
from cluster.host.cloud_store import CloudStore
from cluster.seams import StoreError
from tests.e2e.harness import free_ports, wait_for
from tests.interop.jvm import TOOLS
from tests.interop.programs import missing_folder

KEY_ID, SECRET = "id-of-the-test", "secret-of-the-test"
_INSTALLED = TOOLS / "seaweedfs"
_PORTS = [f"{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]
_OPTIONS = (
    "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none", "-s3", "-s3.port.iceberg=0",
    "-volume.max=100", "-master.volumeSizeLimitMB=64", "-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock",
)  # fmt: skip


class Seaweed:
    """The first put into a bucket creates it."""

    def __init__(self, program, directory):
        self._program = program
        self._directory = directory
        self._port = free_ports(len(_PORTS))
        self._process = None

    def url(self, location):
        return f"s3://{location}?endpoint=http://127.0.0.1:{self._port}&region=us-east-1"

    def store(self, location, secret=SECRET):
        return CloudStore(parse_store_url(self.url(location), (KEY_ID, secret)), 30_000)

    def settings(self, location, secret=SECRET):
        """Return the settings of a broker."""
        values = {"url": self.url(location), "access.key.id": KEY_ID, "secret.access.key": secret}
        return {f"blumfeld.remote.storage.{key}": value for key, value in values.items()}

    @property
    def environment(self):
        return {**os.environ, "AWS_ACCESS_KEY_ID": KEY_ID, "AWS_SECRET_ACCESS_KEY": SECRET}

    def start(self):
        """Start the server, and wait until the bucket `logs` takes objects."""
        ports = [f"-{name}={self._port + place}" for place, name in enumerate(_PORTS)]
        with (self._directory / "output").open("ab") as output:
            self._process = subprocess.Popen(
                [self._program, "server", f"-dir={self._directory}", *_OPTIONS, *ports],
                cwd=self._directory,
                env=self.environment,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        wait_for(lambda: asyncio.run(self._takes_objects()), "SeaweedFS", 120)

    def kill(self):
        self._process.kill()
        self._process.wait()

    async def _takes_objects(self):
        assert self._process.poll() is None, (self._directory / "output").read_text()[-2000:]
        try:
            await self.store("logs").put(f"ready/{os.urandom(8).hex()}", b"ready")
        except StoreError:
            return None
        return True


@contextmanager
def running_seaweed(directory):
    """Skips the test if SeaweedFS is missing."""
    program = shutil.which("weed", path=_INSTALLED / "bin")
    if program is None:
        pytest.skip(missing_folder(_INSTALLED / "bin" / "weed"))
    server = Seaweed(program, directory)
    try:
        server.start()
        yield server
    finally:
        server.kill()
