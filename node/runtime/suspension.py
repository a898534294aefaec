"""The process that takes the place of a suspended role. It reports the reason, and ends when the role may start again.

Checking a failed disk can block, so the supervisor leaves that to this process.
"""

import asyncio
import logging
import signal
from typing import Final

from cluster.config.node import NodeConfig
from cluster.host.spawner import TaskSpawner
from node.monitoring.channel import Channel, Report, Request
from node.runtime.broker_directories import why_unusable
from node.runtime.readiness_file import report_readiness

log = logging.getLogger(__name__)

_CHECK_INTERVAL_S: Final = 1.0


def run_suspended(role: str, config: NodeConfig, channel: Channel | None, reason: str, duration_min_s: float) -> int:
    """Return once the directory is usable, but not before `duration_min_s` if it has been usable throughout."""
    for number in (signal.SIGINT, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)
    asyncio.run(_wait(role, config, channel, reason, duration_min_s))
    return 0


async def _wait(role: str, config: NodeConfig, channel: Channel | None, reason: str, remaining_s: float) -> None:
    async def report(_: Request) -> Report:
        return Report(None, reason, [])

    spawner = TaskSpawner(lambda task, error: log.error("%s failed: %r", task, error))
    if channel is not None:
        channel.serve(report, spawner)
    if role == "broker" and (path := config.properties.string("blumfeld.readiness.file")):
        spawner.spawn(report_readiness(path, lambda: reason), "readiness")
    logged = None
    while (problem := await asyncio.to_thread(why_unusable, config)) or remaining_s > 0:
        reason, remaining_s = (problem, 0.0) if problem else (reason, remaining_s - _CHECK_INTERVAL_S)
        if reason != logged:
            log.error("%s %d is suspended, and the rest of the node continues: %s", role, config.node_id, reason)
            logged = reason
        await asyncio.sleep(_CHECK_INTERVAL_S)
