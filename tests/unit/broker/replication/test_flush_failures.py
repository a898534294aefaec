"""A flush of several logs, of which one fails."""

import asyncio
import errno
from types import SimpleNamespace

import pytest

from broker.log.syncs import SyncFailed
from broker.replication.flusher import Flusher
from tests.fakes.virtual_loop import run


@pytest.mark.parametrize("later", [SyncFailed(errno.EIO, "sync"), AssertionError()])
def test_a_full_disk_neither_leaves_a_sync_running_nor_hides_its_failure(later):
    async def flush_log(error):
        await asyncio.sleep(1 if error is later else 0)
        raise error

    async def scene():
        flusher = Flusher(None)
        flusher.flush_log = flush_log
        with pytest.raises(type(later)):
            await flusher.flush(SimpleNamespace(log=each) for each in (OSError(errno.ENOSPC, "full"), later))

    run(scene)
