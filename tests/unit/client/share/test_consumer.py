"""What a share consumer fetches, keeps, gives back and acknowledges."""

import asyncio
import random
import signal

import pytest

from client import DeserializationError, Json
from cluster.errors import ErrorCode, KafkaError
from cluster.wire.messages.share_fetch import REASON_CHARS_MAX, ShareAcknowledgeRequest, ShareFetchRequest
from tests.unit.client.share.rig import Queue, in_virtual_time


def acknowledging(broker):
    return [
        request
        for request in broker.requests
        if any(part.acknowledgement_batches for topic in request.topics for part in topic.partitions)
    ]


@pytest.mark.parametrize("carrier", [ShareFetchRequest, ShareAcknowledgeRequest])
@in_virtual_time
async def test_commit_raises_a_refused_acknowledgement_whichever_request_carried_it(carrier, caplog):
    queue = Queue([b"one"])
    (broker,) = queue.brokers
    async with queue.worker() as worker:
        job = await worker.next_record()
        broker.window.on_time(10**6)
        job.accept()
        if carrier is ShareFetchRequest:
            await worker.poll(100)
        with pytest.raises(KafkaError) as raised:
            await worker.commit()
        assert type(acknowledging(broker)[0]) is carrier
        assert raised.value.code is ErrorCode.INVALID_RECORD_STATE
        assert "an acknowledgement has failed" in caplog.text
        await worker.commit()


@in_virtual_time
async def test_commit_raises_if_the_session_of_a_record_is_lost(caplog):
    queue = Queue([b"one"])
    (broker,) = queue.brokers

    async def refuse(request):
        del broker.serve
        return request.api.response(error_code=ErrorCode.SHARE_SESSION_NOT_FOUND)

    async with queue.worker() as worker:
        job = await worker.next_record()
        broker.serve = refuse
        job.accept()
        with pytest.raises(KafkaError, match="SHARE_SESSION_NOT_FOUND"):
            await worker.commit()
    assert "the share session with broker 0 is lost" in caplog.text


@pytest.mark.long
@pytest.mark.parametrize("limit", [2, 5])
@pytest.mark.parametrize("seed", range(10))
@in_virtual_time
async def test_jobs_that_crash_their_worker_take_no_job_along_that_was_never_run(seed, limit):
    rng = random.Random(seed)
    partitions = [[b"crash" if rng.random() < 0.3 else b"healthy" for _ in range(6)] for _ in range(3)]
    queue, done = Queue(*partitions, delivery_count_limit=limit), set()
    for broker in queue.brokers:
        broker.delay_s = rng.choice((0.001, 0.02, 0.15))
    while any(broker.window.start_offset < 6 for broker in queue.brokers):
        worker = queue.worker()
        while (jobs := await worker.poll(2000, max_records=1)) and jobs[0].value == b"healthy":
            done.add((jobs[0].partition, jobs[0].offset))
            jobs[0].accept()
        await asyncio.sleep(rng.choice((0, 0.01, 1)))
        await queue.crash(worker)
    assert len(done) == sum(values.count(b"healthy") for values in partitions)


@pytest.mark.long
@in_virtual_time
async def test_slow_jobs_are_spread_over_all_workers():
    queue = Queue([b"job"] * 8, [b"job"] * 8, [b"job"] * 8)
    starts = []

    async def work():
        async with queue.worker() as worker:
            while jobs := await worker.poll(3000, max_records=1):
                with jobs[0]:
                    starts.append(asyncio.get_running_loop().time())
                    await asyncio.sleep(1)

    await asyncio.gather(*(work() for _ in range(8)))
    assert len(starts) == 24
    assert starts[-1] - starts[0] < 2.5


@in_virtual_time
async def test_a_slow_worker_takes_from_its_brokers_in_turn():
    queue, partitions = Queue([b"job"] * 9, [b"job"] * 9), []
    queue.brokers[1].delay_s = 0.05
    async with queue.worker() as worker:
        for _ in range(6):
            with await worker.next_record() as job:
                partitions.append(job.partition)
                await asyncio.sleep(1)
    assert sorted(partitions) == [0, 0, 0, 1, 1, 1]


@pytest.mark.parametrize(("undoes", "is_kept"), [(True, False), (False, True)])
@in_virtual_time
async def test_records_behind_a_job_that_turns_out_slow_go_back_only_if_that_costs_no_delivery(undoes, is_kept):
    queue = Queue([b"job"] * 100, undoes=undoes)
    async with queue.worker() as worker:
        while (job := await worker.next_record()).offset < 20:
            job.accept()
        await asyncio.sleep(1)
        assert (queue.held()[0] > 1) == is_kept
        job.accept()
        following = await worker.next_record()
        assert (following.offset, following.delivery_count) == (21, 1)


@in_virtual_time
async def test_a_broker_that_hangs_delays_only_one_job():
    queue, loop = Queue([b"job"] * 3, []), asyncio.get_running_loop()
    queue.brokers[1].delay_s = 100
    worker = queue.worker(max_poll_records=1)
    (await worker.next_record()).accept()
    started_s = loop.time()
    (await worker.next_record()).accept()
    assert loop.time() - started_s < 0.1
    await queue.crash(worker)


@in_virtual_time
async def test_a_program_that_polls_rarely_and_without_a_timeout_gets_every_record():
    queue, count = Queue([b"job"] * 3, [b"job"] * 3), 0
    async with queue.worker() as worker:
        for _ in range(30):
            for job in await worker.poll(0):
                job.accept()
                count += 1
            await asyncio.sleep(1)
    assert count == 6


@in_virtual_time
async def test_the_exception_of_a_job_and_of_its_deserializer_reach_the_dead_letter():
    queue = Queue([b"{", b"1", b"2"], dead_letter_topic="dlq.jobs", delivery_count_limit=1)
    async with queue.worker(value_deserializer=Json()) as worker:
        with pytest.raises(DeserializationError, match="jobs/0 at offset 0"), await worker.next_record() as job:
            assert job.value
        with pytest.raises(KeyError), await worker.next_record() as job:
            raise KeyError(job.value)
        (await worker.next_record()).reject("\udc80" + "x" * 10**6)
    first, second, third = (each.reason for each in queue.brokers[0].window.dead_letters())
    assert "JSONDecodeError" in first
    assert (second, len(third)) == ("KeyError: 1", REASON_CHARS_MAX)


@in_virtual_time
async def test_sigterm_ends_iteration_after_the_current_job_whose_acceptance_counts():
    queue, former = Queue([b"job"] * 3), signal.getsignal(signal.SIGTERM)
    async with queue.worker() as worker:
        worker.stop_on(signal.SIGTERM)
        async for job in worker:
            with job:
                signal.raise_signal(signal.SIGTERM)
        assert signal.getsignal(signal.SIGTERM) == former
    assert queue.brokers[0].window.start_offset == 1


@in_virtual_time
async def test_stop_wakes_an_idle_worker():
    async with Queue([]).worker() as worker:
        asyncio.get_running_loop().call_later(1, worker.stop)
        assert await asyncio.wait_for(worker.next_record(), 1.1) is None


@in_virtual_time
async def test_an_acknowledgement_after_close_is_logged(caplog):
    async with Queue([b"job"]).worker() as worker:
        job = await worker.next_record()
    job.accept()
    assert "acknowledged after close" in caplog.text


@in_virtual_time
async def test_a_misspelt_topic_is_logged_once_a_minute(caplog):
    async with Queue([]).worker("jbos") as worker:
        assert await worker.poll(100_000) == []
    assert ["UNKNOWN_TOPIC_OR_PARTITION jbos" in message for message in caplog.messages] == [True, True]


@in_virtual_time
async def test_leaving_the_block_waits_for_the_close_of_another_task():
    queue = Queue([b"job"])
    async with queue.worker() as worker:
        async for job in worker:
            job.accept()
            closing = asyncio.create_task(worker.close())
    assert closing.done()
    assert queue.brokers[0].window.start_offset == 1


@pytest.mark.parametrize("wrong", ["TERM", [signal.SIGINT], 0, signal.SIGKILL])
@in_virtual_time
async def test_stop_on_names_a_wrong_signal_and_installs_no_handler(wrong):
    former = signal.getsignal(signal.SIGTERM)
    async with Queue([]).worker() as worker:
        with pytest.raises((TypeError, ValueError), match="each of signals"):
            worker.stop_on(signal.SIGTERM, wrong)
        assert signal.getsignal(signal.SIGTERM) == former


@pytest.mark.long
@in_virtual_time
async def test_fetches_stay_small_while_records_are_large():
    queue, count = Queue([bytes(2**20)] * 60), 0
    async with queue.worker() as worker:
        while count < 60:
            jobs = await worker.poll()
            assert len(jobs) <= 8
            count += len(jobs)
            for job in jobs:
                job.accept()
