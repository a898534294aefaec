"""A scan that takes several requests ends when it is done, stopped, forgotten or failed, and frees its place."""

import asyncio

import pytest

from tools.console import scans
from tools.http.arguments import BadRequest


@pytest.mark.parametrize("end", ["done", "stopped", "forgotten", "failed"])
def test_a_scan_frees_its_place(end, monkeypatch):
    async def main():
        running, closed = scans.Scans(), asyncio.Event()

        async def steps():
            try:
                yield {}
                if end == "failed":
                    raise BadRequest("failed")
                yield {"is_done": True}
            finally:
                closed.set()

        names = [(await running.start(steps()))["scan"] for _ in range(scans.SCANS_MAX - 1)]
        monkeypatch.setattr(scans, "IDLE_S", 0 if end == "forgotten" else 600)
        name = (await running.start(steps()))["scan"]
        with pytest.raises(BadRequest, match="stop one"):
            await running.start(steps())
        if end == "stopped":
            running.stop(name)
        elif end != "forgotten":
            await asyncio.gather(running.advance(name), return_exceptions=True)
        await asyncio.wait_for(closed.wait(), 60)
        with pytest.raises(BadRequest, match="start it again"):
            await running.advance(name)
        assert (await running.start(steps()))["scan"] not in names
        await running.close()

    asyncio.run(main())
