"""Implements `blumfeld watch`. Imported only when it runs."""

from collections.abc import Collection

from rich.console import Console
from rich.live import Live

from cli.failures import format_error
from cli.options import Target
from cli.watch.view import event_lines, screen
from tools.monitor.monitor import Monitor


async def watch(target: Target, topics: Collection[str], *, once: bool) -> None:
    console = Console(highlight=False, markup=False, emoji=False)
    if not console.is_terminal:
        console.width = 200
    monitor = Monitor(target.config())
    try:
        await monitor.sample()
        if monitor.error is not None:
            raise monitor.error
        if once or not console.is_terminal:
            console.print(screen(monitor, topics, None))
        if not once:
            await (_redraw(console, monitor, topics) if console.is_terminal else _print_events(console, monitor))
    finally:
        await monitor.close()


async def _redraw(console: Console, monitor: Monitor, topics: Collection[str]) -> None:
    with Live(console=console, screen=True, auto_refresh=False) as live:
        while True:
            live.update(screen(monitor, topics, console.height), refresh=True)
            await monitor.wait_for_next_sample()
            await monitor.sample()


async def _print_events(console: Console, monitor: Monitor) -> None:
    while True:
        printed, was_reachable = set(monitor.timeline.events), monitor.error is None
        await monitor.wait_for_next_sample()
        await monitor.sample()
        if was_reachable and monitor.error is not None:
            console.print(format_error(monitor.error), soft_wrap=True)
        for event in monitor.timeline.events:
            if event not in printed:
                console.print(*event_lines(event), sep="\n", soft_wrap=True)
