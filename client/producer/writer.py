"""The parts of one producer, and its waits for pending records: to flush, to end a transaction, and to close.

The asyncio `Producer` and the blocking one both write through this class.
"""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from client.arguments import check_timeout
from client.config import ProducerConfig
from client.errors import ClientError, closed_error, failure, timed_out
from client.network.client import Cluster
from client.network.retry import Deadline
from client.producer.accumulator import ChooseCompression
from client.producer.encoder import RecordEncoder
from client.producer.intake import Intake, Partitioner, check_still_open
from client.producer.transaction_session import TransactionSession
from client.producer.transactions import Phase, Transactions, TransactionSettings
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode, KafkaError

#: Minimum time that `close` allows for aborting an open transaction, which blocks read_committed consumers.
_CLOSE_ABORT_TIMEOUT_MS: Final = 5000
#: How long `close` lets the brokers read the last requests with acks=0.
_CLOSE_READ_MS: Final = 5000


class Writer:
    def __init__(
        self,
        config: ProducerConfig,
        cluster: Cluster,
        encoder: RecordEncoder,
        partitioner: Partitioner | None,
        choose_compression: ChooseCompression | None,
    ) -> None:
        self.config, self.cluster = config, cluster
        #: None without transactional.id.
        self.transactions: Transactions | None = None
        if config.transactional_id:
            self.transactions = Transactions(
                TransactionSettings(
                    transactional_id=config.transactional_id,
                    transaction_timeout_ms=config.transaction_timeout_ms,
                    retry_backoff_ms=config.retry_backoff_ms,
                )
            )
        self.intake = Intake(cluster, config, encoder, self.transactions, partitioner, choose_compression)
        self.sender = self.intake.sender
        #: The open batches, if they can take the arguments of `send` as they are.
        self.plain_batches = self.sender.open_batches.by_topic if self.intake.skips_prepare else {}
        self.has_aborted_to_close = False

    async def flush_within(self, timeout_ms: int | None) -> None:
        check_timeout(timeout_ms)
        await self.flush(None if timeout_ms is None else self.cluster.deadline(timeout_ms))

    async def flush(self, deadline: Deadline | None) -> None:
        await self._wait_for(self.intake.admissions(), deadline)
        await self._wait_for(self.sender.outcomes(), deadline)
        await self._wait_for_callbacks(deadline)

    async def flush_all(self, deadline: Deadline) -> None:
        """Flush also what callbacks and other tasks send meanwhile."""
        await self._wait_for_callbacks(deadline)
        while self.intake.admissions() or self.sender.counters.pending:
            await self.flush(deadline)

    async def _wait_for_callbacks(self, deadline: Deadline | None) -> None:
        """Wait for the callbacks that are due and run outside the loop. Raises ClientError(REQUEST_TIMED_OUT)."""
        if (runner := self.sender.callback_runner) is None:
            return
        # The callbacks of a batch that has just ended are submitted in the next iteration.
        await asyncio.sleep(0)
        if unfinished := runner.unfinished():
            timeout_s = None if deadline is None else deadline.remaining_ms() / 1000
            _, late = await asyncio.wait(unfinished[-1:], timeout=timeout_s)
            if late and deadline is not None:
                reason = f"callbacks are still running after {deadline.timeout_ms} ms"
                raise timed_out("flush", reason, "check that the caller holds no lock that a callback needs")

    async def _wait_for(self, sends: "Sequence[asyncio.Future[Any]]", deadline: Deadline | None) -> None:
        """The wait of `flush`, `commit` and `close`. Raises ClientError(REQUEST_TIMED_OUT)."""
        if not sends:
            return
        with self.sender.without_linger():
            _, late = await asyncio.wait(sends, timeout=None if deadline is None else deadline.remaining_ms() / 1000)
        if late and deadline is not None:
            waiting = len(self.intake.admissions())
            reason = (
                f"{self.sender.counters.pending + waiting} records are not acknowledged after {deadline.timeout_ms} ms"
            )
            if waiting:
                reason += f", of which {waiting} wait for metadata or room"
            raise timed_out("flush", reason, "allow more time")

    async def commit(self, timeout_ms: int | None) -> None:
        transactions = self.require_transactions()
        deadline, number = self.deadline(timeout_ms), transactions.number
        # The sends of the callbacks that are due belong to this transaction.
        await self._wait_for_callbacks(deadline)
        while admissions := self.intake.admissions():
            await self._wait_for(admissions, deadline)
            check_still_open(transactions, number)
        with self.sender.without_linger():
            await self.require_session().commit(deadline)
        with suppress(ClientError):
            await self._wait_for_callbacks(deadline)

    async def abort(self, timeout_ms: int | None) -> None:
        self.require_transactions()
        deadline = self.deadline(timeout_ms)
        self.intake.refuse_waiting(
            failure(ErrorCode.INVALID_TXN_STATE, detail="the transaction ended while this call was waiting")
        )
        self.sender.wake()
        await self.require_session().abort(deadline)
        # A late callback would send its records in the next transaction.
        with suppress(ClientError):
            await self._wait_for_callbacks(deadline)

    def require_transactions(self) -> Transactions:
        if self.intake.is_closed:
            raise closed_error("producer")
        if self.transactions is None:
            raise ConfigError(
                "transactions need transactional.id: a name for this producer that is stable across restarts"
            )
        return self.transactions

    def require_session(self) -> TransactionSession:
        assert self.sender.session is not None
        return self.sender.session

    def deadline(self, timeout_ms: int | None) -> Deadline:
        return self.cluster.deadline(self.config.max_block_ms if timeout_ms is None else timeout_ms)

    async def _end_transaction(self, timeout_ms: int | None) -> None:
        """End an open transaction before closing, because it blocks read_committed consumers."""
        transactions = self.transactions
        if transactions is None or transactions.phase is Phase.IDLE or transactions.fatal_error is not None:
            return
        wait_ms = max(_CLOSE_ABORT_TIMEOUT_MS, timeout_ms) if timeout_ms is not None else None
        try:
            if transactions.can_abort:
                self.has_aborted_to_close = True
                await self.abort(wait_ms)
            else:
                await self.commit(wait_ms)
        except KafkaError:
            # The coordinator will finish the commit, or abort after transaction.timeout.ms.
            pass

    async def close(self, timeout_ms: int | None) -> None:
        if self.intake.is_closed:
            return
        deadline = self.cluster.deadline(self.config.delivery_timeout_ms if timeout_ms is None else timeout_ms)
        try:
            await self._end_transaction(timeout_ms)
            with self.sender.last_flush():
                # Without a timeout, the records' own timeouts end the wait, and give them the more exact error.
                await self.flush(None if timeout_ms is None else deadline)
                await self.flush_all(deadline)
            await self.sender.wait_until_read(deadline.cap(_CLOSE_READ_MS))
        except ClientError:
            # The unsent records are failed below.
            pass
        finally:
            self.intake.close()
            self.sender.stop()
            await self.cluster.close()
