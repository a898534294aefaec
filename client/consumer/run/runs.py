"""The calls of `run` for one consumer, asyncio or blocking, with their checks, signals and health port."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any, Generic, TypeVar

from client.consumer.run.handlers import CoroutineHandler, Handler, Steps
from client.consumer.run.options import WorkerOptions, check_handler
from client.consumer.run.source import Member, Source
from client.consumer.run.worker import Worker
from client.signals import StopSignals

OptionsT = TypeVar("OptionsT", bound=WorkerOptions)


class Runs(Generic[OptionsT]):
    def __init__(self, member: Member, create_source: Callable[[OptionsT], Source]) -> None:
        self.member = member
        self._create_source = create_source
        self._worker: Worker | None = None

    async def run(self, handler: Callable[[Any], object], options: OptionsT) -> None:
        """Run a handler that is a coroutine function."""
        with self.calling(handler, options):
            if (failure := await self.work(partial(CoroutineHandler, handler), options)) is not None:
                raise failure

    @contextmanager
    def calling(self, handler: Callable[[Any], object], options: OptionsT) -> Iterator[None]:
        """Enclose `work` in the caller's thread, which gets the signals. Health also reports a refused call."""
        member = self.member
        try:
            options.check()
            check_handler(handler)
            with StopSignals.unless_handled(member.stop, is_enabled=options.handle_signals and not member.is_stopped):
                yield
        except Exception as error:
            if not member.status.is_running:
                member.status.on_ended(error)
            raise

    async def work(self, create_handler: Callable[[Steps], Handler], options: OptionsT) -> BaseException | None:
        """Return what `run` raises. That may be a handler's SystemExit, which must not end a blocking client's loop."""
        member, status = self.member, self.member.status
        if status.is_running:
            raise RuntimeError("run() is already running for this consumer: raise its concurrency instead")
        source = self._create_source(options)
        if self._worker is not None:
            self._worker.check_handlers_ended()
        with ExitStack() as stack:
            if options.health_listener is not None:
                # Imported late because it loads an HTTP server.
                from client.consumer.run.health_port import HealthPort

                stack.enter_context(HealthPort(options.health_listener, member.group_id, member.health))
            self._worker = worker = Worker(source, create_handler(source.steps), member)
            try:
                await worker.run()
            finally:
                status.on_ended(worker.failure)
        return worker.failure

    @property
    def last_failure(self) -> BaseException | None:
        return None if self._worker is None else self._worker.failure
