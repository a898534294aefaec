"""A producer's transactions at work: requests sent to coordinators, and callers that wait for what comes of them.

Owns the task that asks one question after the other and finds the broker for each. Decides nothing: `transactions`
does.
"""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from client.errors import timed_out
from client.group.coordinator import GROUP_KEY, TRANSACTION_KEY, CoordinatorAddress
from client.network.client import Cluster
from client.network.retry import Deadline
from client.producer.transactions import Phase, TransactionRequest, Transactions
from cluster.errors import KafkaError
from cluster.wire.messages.transactions import TxnOffsetCommitRequest
from cluster.wire.schema import Request, Response

#: The cluster's feature that says which protocol transactions follow.
_FEATURE: Final = "transaction.version"


class TransactionSession:
    """Of one producer, for as long as it lives.

    `is_drained` says whether no record is waiting or under way; `notify` is called whenever something changed.
    """

    def __init__(
        self,
        cluster: Cluster,
        transactions: Transactions,
        transactional_id: str,
        is_drained: Callable[[], bool],
        notify: Callable[[], None],
    ) -> None:
        self._cluster = cluster
        self._clock = cluster.clock
        self._transactions = transactions
        self._transactional_id = transactional_id
        self._is_drained = is_drained
        self._notify = notify
        self._coordinator = CoordinatorAddress(cluster, transactional_id, TRANSACTION_KEY)
        #: Of the group whose offsets were committed last.
        self._group: tuple[str, CoordinatorAddress] | None = None
        self._wake = asyncio.Event()
        self._changed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        #: What those who wait know of the transaction.
        self._told = transactions.outlook
        #: A programmer error in our task: for whoever waits.
        self._crash: BaseException | None = None

    async def begin(self, deadline: Deadline) -> None:
        """Open a transaction, as soon as that is possible. Raises KafkaError."""
        while not self._transactions.begin(self._cluster.feature(_FEATURE)):
            await self.change(deadline, "no transaction could be begun", "try again")

    async def commit(self, deadline: Deadline) -> None:
        """Wait until the transaction is committed. Raises KafkaError."""
        transactions = self._transactions
        transactions.commit()
        number = transactions.number
        while transactions.number == number and transactions.phase is not Phase.IDLE:
            error = transactions.fatal or transactions.broken
            if error is not None:
                raise error
            reason = "it is not known yet whether the transaction is committed"
            await self.change(deadline, reason, "call commit() again, which goes on with the same commit")
        transactions.on_committed_told(number)

    async def abort(self, deadline: Deadline) -> None:
        """Wait until the transaction is aborted. Raises KafkaError."""
        transactions = self._transactions
        transactions.abort()
        number = transactions.number
        while transactions.number == number and transactions.phase is not Phase.IDLE:
            if transactions.fatal is not None:
                raise transactions.fatal
            await self.change(deadline, "the transaction is not aborted yet", "call begin(), which waits for that")

    async def change(self, deadline: Deadline, reason: str, advice: str) -> None:
        """Wait until anything changed. Raises ClientError(REQUEST_TIMED_OUT) with `reason`."""
        if self._crash is not None:
            raise self._crash
        self.wake()
        changed = self._changed
        try:
            async with asyncio.timeout(deadline.remaining_ms() / 1000):
                await changed.wait()
        except TimeoutError:
            trouble = self._transactions.trouble
            cause = f": {trouble.code.name}, {trouble.message}" if trouble is not None else ""
            raise timed_out(
                self._transactional_id, f"{reason} after {deadline.timeout_ms} ms{cause}", advice
            ) from trouble
        if self._crash is not None:
            raise self._crash

    def wake(self) -> None:
        """There may be something to be asked."""
        if self._task is None:
            self._task = asyncio.get_running_loop().create_task(self._run(), name="producer transactions")
            self._task.add_done_callback(self._on_done)
        self._wake.set()

    async def stop(self) -> None:
        """End the talking, without a word to the coordinator. Idempotent."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def _on_done(self, task: "asyncio.Task[None]") -> None:
        if not task.cancelled():
            self._crash = task.exception()
            self._tell()

    def _tell(self) -> None:
        self._told = self._transactions.outlook
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()
        self._notify()

    async def _run(self) -> None:
        while True:
            self._wake.clear()
            now_ms = self._clock.now_ms()
            request = self._transactions.next_request(now_ms, is_drained=self._is_drained())
            if self._transactions.outlook != self._told:
                self._tell()
            if request is not None:
                await self._send(request)
                continue
            wake_ms = self._transactions.wake_ms(now_ms)
            try:
                async with asyncio.timeout(None if wake_ms is None else max(0, wake_ms - now_ms) / 1000):
                    await self._wake.wait()
            except TimeoutError:
                pass

    async def _send(self, request: TransactionRequest) -> None:
        question: Request[Any] = request
        coordinator = self._coordinator
        if isinstance(request, TxnOffsetCommitRequest):
            coordinator = self._coordinator_of(request.group_id)
        timeout_ms = self._cluster.config.request_timeout_ms
        answer: Response | KafkaError
        was_sent = False
        try:
            connection = await coordinator.connection(self._cluster.deadline(timeout_ms))
            was_sent = True
            answer = await connection.call(
                question, timeout_ms=timeout_ms, version_max=self._transactions.version_max(request)
            )
        except KafkaError as error:
            answer = error
        if self._transactions.on_answer(answer, self._clock.now_ms(), was_sent=was_sent):
            coordinator.forget()
        self._tell()

    def _coordinator_of(self, group_id: str) -> CoordinatorAddress:
        if self._group is None or self._group[0] != group_id:
            self._group = (group_id, CoordinatorAddress(self._cluster, group_id, GROUP_KEY))
        return self._group[1]
