"""Reads the clock, the settings and the metadata offset of every other broker, and serves this broker's own.

A broker of 0.7.0 sends only its clock. `Witnesses` keeps the responses, and decides by them.
"""

import asyncio
import logging
import struct
from collections.abc import Callable, Mapping
from itertools import starmap
from typing import Final

from google.protobuf.message import DecodeError

from broker.agreement.settings import SAME_VALUE_CURE
from broker.agreement.witnesses import RECENT_MS, Witnesses
from broker.clocks import SKEW_MS_MAX
from cluster.ids import Endpoint
from cluster.metadata.controller_status import request_status
from cluster.metadata.image import BrokerImage, MetadataImage
from cluster.metadata.releases import V0_8
from cluster.rpc.replication_pb2 import BrokerView
from cluster.seams import Net, Unavailable
from cluster.tasks.wakeup import Wakeup

log = logging.getLogger(__name__)

READ_VIEW: Final = "broker.Broker/ReadView"
#: The call of 0.7.0, whose response is only the wall time.
READ_CLOCK: Final = "broker.Broker/ReadClock"
TIMEOUT_MS: Final = 1000
#: How often the other brokers are asked, and the shortest pause between two rounds.
INTERVAL_MS: Final = 2000
PAUSE_MS: Final = 200
_WALL_TIME: Final = struct.Struct("!q")


class Polling:
    """`on_settings` must apply the current image again."""

    def __init__(
        self,
        *,
        witnesses: Witnesses,
        net: Net,
        controllers: Callable[[], Mapping[int, Endpoint]],
        on_settings: Callable[[], None],
    ) -> None:
        self._witnesses = witnesses
        self._net = net
        self._clock = witnesses.clock
        self._controllers = controllers
        self._on_settings = on_settings
        #: The brokers of the last round. None until a round has ended.
        self._asked: object = None
        #: For each unfenced broker that has not responded in the last round, since when that is so.
        self._silent_since_ms: dict[int, int] = {}
        #: Those among them that have been silent for RECENT_MS.
        self.unreachable: tuple[int, ...] = ()
        self._skewed: set[int] = set()
        self._differences: list[str] = []
        self._wakeup = Wakeup()
        self._clock.on_outvoted = self._wakeup.set
        net.serve_call(READ_VIEW, self._serve_view)
        net.serve_call(READ_CLOCK, self._serve_clock)

    # Asking.

    def on_image(self, image: MetadataImage) -> None:
        if image.brokers is not self._asked:
            self._wakeup.set()

    async def run(self) -> None:
        witnesses = self._witnesses
        while True:
            await self._wakeup.wait_at_most(self._clock, INTERVAL_MS)
            brokers = witnesses.image().brokers
            if witnesses.broker_id in brokers:
                await self._ask_all()
                self._asked = brokers
                self._log_differences()
                await self._clock.sleep_ms(PAUSE_MS)

    async def _ask_all(self) -> None:
        witnesses, began_ms = self._witnesses, self._clock.now_ms()
        brokers, known = witnesses.askable(), self._controllers() if witnesses.needs_controllers() else {}
        controllers = {node_id: address for node_id, address in known.items() if node_id not in witnesses.own_node}
        responded = await asyncio.gather(*map(self._ask, brokers), *starmap(self._ask_controller, controllers.items()))
        witnesses.on_round(controllers)
        if not self._is_prompt(began_ms):
            # The calls may have timed out only because this process was paused.
            return
        heard = {each.broker_id for each, has_responded in zip(brokers, responded, strict=False) if has_responded}
        silent = [each.broker_id for each in witnesses.askable() if not each.fenced and each.broker_id not in heard]
        self._silent_since_ms = {each: self._silent_since_ms.get(each, began_ms) for each in silent}
        since_ms = self._clock.now_ms() - RECENT_MS
        self.unreachable = tuple(sorted(each for each, ms in self._silent_since_ms.items() if ms < since_ms))

    async def _ask(self, broker: BrokerImage) -> bool:
        """Return whether the broker has responded."""
        began_ms = self._clock.now_ms()
        try:
            view = await self._read_view(broker)
        except (Unavailable, DecodeError, struct.error):
            return False
        # A broker of 0.8.0 responds to a call for another.
        if view.broker_id != broker.broker_id:
            return False
        if self._is_prompt(began_ms):
            self._witnesses.on_broker(broker, view.wall_ms, view.metadata_offset)
            self._log_skew(broker.broker_id, view.wall_ms - self._clock.host.wall_ms())
            if self._witnesses.settings.on_file(broker.broker_id, dict(view.settings)):
                self._on_settings()
        return True

    async def _read_view(self, broker: BrokerImage) -> BrokerView:
        has_view = broker.feature_level_max >= V0_8.level
        method = READ_VIEW if has_view else READ_CLOCK
        response = await self._net.call(broker.node_endpoint, method, b"", TIMEOUT_MS, receiver=broker.name)
        if has_view:
            return BrokerView.FromString(response)
        (wall_ms,) = _WALL_TIME.unpack(response)
        return BrokerView(broker_id=broker.broker_id, wall_ms=wall_ms)

    async def _ask_controller(self, node_id: int, address: Endpoint) -> None:
        began_ms = self._clock.now_ms()
        try:
            status = await request_status(self._net, address, TIMEOUT_MS, node_id)
        except (Unavailable, ValueError):
            return
        if status.wall_ms is not None and self._is_prompt(began_ms):
            self._witnesses.on_controller(status.node_id, address.host, status.wall_ms)

    def _is_prompt(self, began_ms: int) -> bool:
        """Return False if this process was paused during a call, whose response then has an old time."""
        return self._clock.now_ms() - began_ms <= 2 * TIMEOUT_MS

    def _log_differences(self) -> None:
        logged, self._differences = self._differences, list(self._witnesses.differences())
        for text in self._differences:
            if text not in logged:
                log.warning("%s -> %s", text, SAME_VALUE_CURE)

    def _log_skew(self, broker_id: int, skew_ms: int) -> None:
        if abs(skew_ms) <= SKEW_MS_MAX:
            self._skewed.discard(broker_id)
        elif broker_id not in self._skewed:
            self._skewed.add(broker_id)
            log.warning(
                "the clock of broker %d is %d s %s this broker's: records are deleted only when two clocks find them "
                "old enough. Synchronize the clocks",
                broker_id,
                abs(skew_ms) // 1000,
                "ahead of" if skew_ms > 0 else "behind",
            )

    # Serving.

    async def _serve_view(self, caller: str, request: bytes) -> bytes:
        view = BrokerView(
            broker_id=self._witnesses.broker_id,
            wall_ms=self._clock.host.wall_ms(),
            metadata_offset=self._witnesses.image().offset,
            settings=self._witnesses.settings.own_file,
        )
        return view.SerializeToString(deterministic=True)

    async def _serve_clock(self, caller: str, request: bytes) -> bytes:
        return _WALL_TIME.pack(self._clock.host.wall_ms())
