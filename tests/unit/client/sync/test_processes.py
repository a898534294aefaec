"""Programs that exit without flushing, fork, or run under gevent. Each runs in a process of its own."""

import multiprocessing
import subprocess
import sys
import textwrap
from concurrent.futures import ThreadPoolExecutor
from signal import SIGINT, SIGTERM

import pytest

from cluster.errors import ErrorCode
from cluster.wire.messages.produce import PRODUCE
from tests.unit.client.fake_cluster import InjectedFault
from tests.unit.client.producer.rig import refusal

pytestmark = pytest.mark.long

PRELUDE = """
import asyncio, multiprocessing, os, sys
import blumfeld
from blumfeld import sync
settings = {"bootstrap.servers": sys.argv[1], "linger.ms": 60_000}
"""
ENDINGS = {
    "blocking, never closed": """
        producer = sync.Producer(settings)
        for _ in range(10): producer.send("orders", b"x")
    """,
    "blocking, dropped": """
        for _ in range(10): sync.Producer(settings).send("orders", b"x")
    """,
    "blocking, exit in the block": """
        with sync.Producer(settings) as producer:
            for _ in range(10): producer.send("orders", b"x")
            sys.exit(0)
    """,
    "blocking, in a child of multiprocessing": """
        producer = sync.Producer(settings)
        def child():
            for _ in range(10): producer.send("orders", b"x")
        multiprocessing.get_context("fork").Process(target=child).start()
    """,
    "asyncio, exit in the block": """
        async def main():
            async with blumfeld.Producer(settings) as producer:
                for _ in range(10): await producer.send("orders", b"x")
                sys.exit(0)
        asyncio.run(main())
    """,
    "asyncio, never closed": """
        async def main():
            producer = blumfeld.Producer(settings)
            for _ in range(10): await producer.send("orders", b"x")
        asyncio.run(main())
    """,
    "asyncio, in a loop of the program": """
        async def main():
            producer = blumfeld.Producer(settings)
            for _ in range(10): await producer.send("orders", b"x")
        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)  # asyncio would list the tasks that are left.
        loop.run_until_complete(main())
    """,
    "asyncio, in the loop of a daemon thread": """
        import threading
        async def main():
            producer = blumfeld.Producer(settings)
            for _ in range(10): await producer.send("orders", b"x")
        threading.Thread(target=(loop := asyncio.new_event_loop()).run_forever, daemon=True).start()
        asyncio.run_coroutine_threadsafe(main(), loop).result()
    """,
    "asyncio, collected before the exit": """
        import gc
        async def main():
            producer = blumfeld.Producer(settings)
            for _ in range(10): await producer.send("orders", b"x")
        asyncio.run(main())
        gc.collect()
    """,
    "blocking, closed by an exit handler": """
        import atexit
        atexit.register((producer := sync.Producer(settings)).close)
        for _ in range(10): producer.send("orders", b"x")
    """,
}
FAILED_FLUSH = 120


def run(fake, program, first_line="", exit_codes=(0,)):
    source = first_line + PRELUDE + textwrap.dedent(program)
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", source, fake.bootstrap_servers]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode in exit_codes, done.stderr
    return done


def stored(fake):
    return [value for _, value in fake.topics["orders"].logs[0].records()]


@pytest.mark.parametrize("ending", ENDINGS)
def test_a_program_that_ends_sends_its_records_first(fake, ending):
    assert run(fake, ENDINGS[ending]).stderr == ""
    assert len(stored(fake)) == 10


@pytest.mark.parametrize(
    "ending", ["blocking, never closed", "asyncio, never closed", "asyncio, in a loop of the program"]
)
def test_a_program_that_ends_says_how_many_records_it_could_not_send(fake, ending):
    fake.script(PRODUCE, InjectedFault.SILENCE)
    program = 'settings |= {"request.timeout.ms": 3000, "delivery.timeout.ms": 3000, "linger.ms": 0}\n'
    log = run(fake, program + textwrap.dedent(ENDINGS[ending]), exit_codes=[FAILED_FLUSH]).stderr
    assert "the producer waits for the acknowledgement of 10 records" in log
    assert "ended before 10 records were acknowledged" in log or "records for orders have failed" in log


@pytest.mark.parametrize("ending", ["blocking, exit in the block", "asyncio, exit in the block"])
def test_a_program_cannot_leave_the_block_with_exit_code_0_after_a_failed_send(fake, ending):
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    assert "10 records could not be sent" in run(fake, ENDINGS[ending], exit_codes=[1]).stderr


@pytest.mark.parametrize("ending", [each for each in ENDINGS if "block" not in each.split() and "child" not in each])
def test_a_failed_send_fails_the_exit_and_other_exit_handlers_still_run(fake, ending):
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    done = run(fake, ENDINGS[ending], "import atexit; atexit.register(print, 'handler')", exit_codes=[FAILED_FLUSH])
    assert "the exit code is 120" in done.stderr
    assert done.stdout == "handler\n"


@pytest.mark.parametrize(
    ("rest", "exit_code"),
    [
        ('producer.send("orders", b"x").exception()', 0),
        ('producer.send("orders", b"x", on_delivery=print)', 0),
        ('producer.send("orders", b"x")\ntry: producer.flush()\nexcept blumfeld.ClientError: pass', 0),
        ('producer.send("orders", b"x"); 1 / 0', 1),
    ],
)
def test_a_program_that_has_seen_its_failure_or_crashes_keeps_its_exit_code(fake, rest, exit_code):
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    run(fake, f'producer = sync.Producer(settings | {{"linger.ms": 0}})\n{rest}', exit_codes=[exit_code])


def test_an_interrupt_of_the_wait_at_exit_fails_the_exit(fake):
    fake.script(PRODUCE, InjectedFault.SILENCE)
    program = """
        import signal
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        (producer := sync.Producer(settings)).send("orders", b"x")
        signal.setitimer(signal.ITIMER_REAL, 1)
    """
    run(fake, program, exit_codes=[FAILED_FLUSH])


def test_the_exit_waits_for_the_sends_of_callbacks_but_not_for_a_daemon_thread_that_keeps_sending(fake):
    program = """
        import queue, threading, time
        producer, turns = sync.Producer(settings), queue.Queue()
        def keep_sending():
            while True:
                has_sent = turns.get()
                producer.send("orders", b"daemon", on_delivery=let_the_daemon_send)
                has_sent.set()
        def let_the_daemon_send(*_):
            turns.put(has_sent := threading.Event())
            has_sent.wait()
            time.sleep(0.1)
        def follow_up(*_):
            producer.send("orders", b"follow-up")
        threading.Thread(target=keep_sending, daemon=True).start()
        producer.send("orders", b"first", on_delivery=follow_up)
        let_the_daemon_send()
    """
    run(fake, program)
    assert b"follow-up" in stored(fake)


def test_ctrl_c_ends_a_program_without_waiting_for_the_delivery_timeout(fake):
    fake.script(PRODUCE, *[InjectedFault.SILENCE] * 100)
    head = 'import signal\nsettings["delivery.timeout.ms"] = 10**7\n'
    interrupt = "os.kill(os.getpid(), signal.SIGINT)"
    asyncio_interrupt = f"{interrupt}; await asyncio.sleep(60)"
    send = 'producer.send("orders", b"x")'
    programs = [
        f"producer = sync.Producer(settings); {send}; {interrupt}",
        f"with sync.Producer(settings) as producer: {send}; {interrupt}",
        f"async def main(): producer = blumfeld.Producer(settings); await {send}; {asyncio_interrupt}",
        f"async def main():\n async with blumfeld.Producer(settings) as producer: await {send}; {asyncio_interrupt}",
    ]
    # Python exits with 1 if another thread has called `exec` since the interrupt.
    with ThreadPoolExecutor() as pool:
        for done in pool.map(
            lambda each: run(fake, f"{head}{each}\nasyncio.run(main())", exit_codes=[-SIGINT, 1]), programs
        ):
            assert "before 1 record was acknowledged" in done.stderr


@pytest.mark.parametrize("number", [SIGTERM, SIGINT], ids=lambda each: each.name)
def test_a_second_signal_ends_a_program_that_restarts_run(fake, number):
    program = f"""
        import signal
        with sync.Producer(settings) as producer:
            for _ in range(10): producer.send("orders", b"x")
        for _ in range(2):
            with sync.Consumer(bootstrap_servers=sys.argv[1], group_id="workers") as consumer:
                consumer.assign([("orders", 0)])
                sent = []
                def handle(record):
                    if not sent:
                        sent.append(signal.pthread_kill(main, {number.value}))
                    time.sleep(0.1)
                consumer.run(handle, concurrency=1)
            print("stopped", flush=True)
    """
    first_line = "import threading, time; main = threading.get_ident()"
    assert run(fake, program, first_line, exit_codes=[-number]).stdout == "stopped\n"


@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_every_kind_of_child_flushes_a_producer_that_the_script_creates_on_import(fake, tmp_path, method):
    program = """
        import threading
        from concurrent.futures import ProcessPoolExecutor
        producer = sync.Producer(settings)
        def send(value):
            producer.send("orders", value)
        def send_after_returning():
            threading.Thread(target=lambda: (threading.main_thread().join(), send("thread"))).start()
        if __name__ == "__main__":
            context = multiprocessing.get_context(sys.argv[2])
            for child in (context.Process(target=send, args=["process"]), context.Process(target=send_after_returning)):
                child.start()
                child.join()
            with ProcessPoolExecutor(1, context) as pool:
                pool.submit(send, "pool").result()
    """
    (script := tmp_path / "script.py").write_text(PRELUDE + textwrap.dedent(program))
    subprocess.run([sys.executable, script, fake.bootstrap_servers, method], timeout=120, check=True)
    assert stored(fake) == [b"process", b"thread", b"pool"]


@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_leaving_the_block_of_a_pool_flushes_its_workers(fake, tmp_path, method):
    program = """
        producer = sync.Producer(settings)
        def send(value):
            producer.send("orders", value)
        if __name__ == "__main__":
            with multiprocessing.get_context(sys.argv[2]).Pool(2) as pool:
                pool.map(send, "abcdef")
    """
    (script := tmp_path / "script.py").write_text(PRELUDE + textwrap.dedent(program))
    subprocess.run([sys.executable, script, fake.bootstrap_servers, method], timeout=120, check=True)
    assert len(stored(fake)) == 6


@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_a_terminated_child_flushes_a_producer_that_the_script_creates_on_import(fake, tmp_path, method):
    program = """
        import signal, time
        producer = sync.Producer(settings)
        def send_and_wait(has_sent):
            producer.send("orders", b"x")
            has_sent.set()
            while True:
                time.sleep(0.1)
        if __name__ == "__main__":
            context = multiprocessing.get_context(sys.argv[2])
            (child := context.Process(target=send_and_wait, args=[has_sent := context.Event()])).start()
            has_sent.wait()
            child.terminate()
            child.join()
            assert child.exitcode == -signal.SIGTERM
    """
    (script := tmp_path / "script.py").write_text(PRELUDE + textwrap.dedent(program))
    subprocess.run([sys.executable, script, fake.bootstrap_servers, method], timeout=120, check=True)
    assert stored(fake) == [b"x"]


@pytest.mark.parametrize(
    ("fault", "exit_code"),
    [(None, 0), (InjectedFault.SILENCE, FAILED_FLUSH), (refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED), FAILED_FLUSH)],
)
def test_a_forked_job_that_ends_with_os_exit_sends_its_records_or_fails(fake, fault, exit_code):
    program = """
        producer = sync.Producer(settings)
        if not (child := os.fork()):
            producer.send("orders", b"x")
            os._exit(0)
        sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    """
    if fault is not None:
        fake.script(PRODUCE, fault)
    run(fake, program, exit_codes=[exit_code])
    assert stored(fake) == [b"x"] or exit_code


@pytest.mark.parametrize("forks", [False, True])
def test_os_exit_keeps_its_code_unless_the_process_is_a_fork_that_may_have_imported_the_client_itself(fake, forks):
    fork = "import os\nif child := os.fork(): os._exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))"
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    program = '(producer := sync.Producer(settings)).send("orders", b"x"), os._exit(0)'
    done = run(fake, program, fork if forks else "", exit_codes=[FAILED_FLUSH if forks else 0])
    assert "1 record could not be sent" in done.stderr


def test_each_thread_that_flushes_gets_the_failure_of_its_record(fake):
    program = """
        from concurrent.futures import ThreadPoolExecutor
        producer, all_sent = sync.Producer(settings), threading.Barrier(8)
        def send():
            producer.send("orders", b"x", partition=0), all_sent.wait(), producer.flush()
        with ThreadPoolExecutor(8) as pool:
            print(sum(each.exception() is not None for each in [pool.submit(send) for _ in range(8)]))
    """
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    assert run(fake, program, "import threading").stdout == "8\n"


def test_an_interrupt_of_close_says_how_many_records_are_dropped(fake):
    fake.script(PRODUCE, InjectedFault.SILENCE)
    program = """
        import signal
        signal.signal(signal.SIGALRM, signal.default_int_handler)
        producer = sync.Producer(settings)
        future = producer.send("orders", b"x")
        try:
            signal.setitimer(signal.ITIMER_REAL, 0.3)
            producer.close()
        except KeyboardInterrupt:
            print(future.exception(0).code.name)
    """
    done = run(fake, program)
    assert (done.stdout, "before 1 record was" in done.stderr) == ("REQUEST_TIMED_OUT\n", True)


def test_a_forked_child_never_gets_the_records_that_are_ready_in_its_parent(fake):
    program = """
        with sync.Producer(settings) as producer:
            producer.send("orders", b"first")
            producer.send("orders", b"second")
        consumer = sync.Consumer(bootstrap_servers=sys.argv[1], auto_offset_reset="earliest")
        consumer.assign([("orders", 0)])
        next(consumer)
        if not os.fork():
            try:
                print(next(consumer))
            except RuntimeError:
                consumer.close()
                print(list(consumer))
            sys.exit(0)
        os.wait()
        print(next(consumer).value)
    """
    assert run(fake, program).stdout == "[]\nb'second'\n"


def test_a_forked_child_gets_its_own_producer_and_is_told_why_it_cannot_use_a_consumer(fake):
    program = """
        producer = sync.Producer(settings)
        consumer = sync.Consumer(bootstrap_servers=sys.argv[1], auto_offset_reset="earliest")
        consumer.assign([("orders", 0)])
        future = producer.send("orders", b"parent")
        if not os.fork():
            producer.send("orders", b"child")
            for call in (consumer.poll, future.result):
                try:
                    call()
                except RuntimeError as error:
                    print(error)
            consumer.close()
            sys.exit(0)
        os.wait()
        producer.flush()
        print(next(consumer).value, next(consumer).value)
    """
    done = run(fake, program)
    assert done.stdout.count("inherited through a fork") == 2
    assert done.stdout.endswith("b'child' b'parent'\n")
    assert (stored(fake), done.stderr) == ([b"child", b"parent"], "")


def test_several_clients_work_under_gevent(fake):
    program = """
        import gevent
        def send(value):
            with sync.Producer(bootstrap_servers=sys.argv[1]) as producer:
                producer.send("orders", value).result(10)
        with sync.Consumer(bootstrap_servers=sys.argv[1], auto_offset_reset="earliest") as consumer:
            consumer.assign([("orders", 0)])
            gevent.joinall([gevent.spawn(send, value) for value in (b"a", b"b")], raise_error=True)
            print(sorted(next(consumer).value for _ in range(2)))
        producer = sync.Producer(settings)
        producer.send("orders", b"last")
    """
    done = run(fake, program, "from gevent import monkey; monkey.patch_all()")
    assert (done.stdout, done.stderr, stored(fake)[-1]) == ("[b'a', b'b']\n", "", b"last")


def test_callbacks_and_handlers_run_under_gevent(fake):
    program = """
        with sync.Producer(settings) as producer:
            for value in (b"a", b"b"):
                producer.send("orders", value, on_delivery=lambda *_: print("sent"))
                producer.flush()
        def handle(record):
            print(record.value.decode())
            if record.offset == 1:
                consumer.stop()
        with sync.Consumer(bootstrap_servers=sys.argv[1], group_id="workers") as consumer:
            consumer.assign([("orders", 0)])
            consumer.run(handle, order="partition")
    """
    done = run(fake, program, "from gevent import monkey; monkey.patch_all()")
    assert (done.stdout.split(), done.stderr) == (["sent", "sent", "a", "b"], "")


def test_an_exit_in_a_callback_is_logged_and_the_producer_goes_on(fake):
    program = """
        with sync.Producer(settings) as producer:
            producer.send("orders", b"a", on_delivery=lambda *_: sys.exit(1))
            producer.flush()
            producer.send("orders", b"b")
    """
    assert "a callback cannot end the program" in run(fake, program).stderr
    assert stored(fake) == [b"a", b"b"]


def test_a_child_of_a_worker_does_not_inherit_stop_on(fake):
    program = """
        import signal
        with sync.ShareConsumer(bootstrap_servers=sys.argv[1], group_id="workers") as consumer:
            consumer.stop_on(signal.SIGTERM)
            child = multiprocessing.get_context("fork").Process(target=signal.raise_signal, args=[signal.SIGTERM])
            child.start()
            child.join()
            assert child.exitcode == -signal.SIGTERM
    """
    run(fake, program)


def test_an_asyncio_client_refuses_a_second_event_loop(fake):
    program = """
        producer = blumfeld.Producer(bootstrap_servers=sys.argv[1])
        admin = blumfeld.Admin(bootstrap_servers=sys.argv[1])
        for call in (lambda: producer.send_and_wait("orders", b"x"), lambda: admin.list_topics(timeout_ms=5000)):
            asyncio.run(call())
            try:
                asyncio.run(call())
            except RuntimeError as error:
                print(error)
    """
    assert run(fake, program).stdout.count("belongs to another event loop") == 2
    assert stored(fake) == [b"x"]


def test_under_gevent_a_forked_child_leaves_the_records_and_sockets_of_its_parent_alone(fake):
    program = """
        with sync.Producer(settings) as producer:
            producer.send("orders", b"first")
            producer.flush()
            producer.send("orders", b"parent")
            if not (child := os.fork()):
                producer.send("orders", b"child")
                producer.flush()
                os._exit(0)
            os.waitpid(child, 0)
    """
    assert run(fake, program, "from gevent import monkey; monkey.patch_all()").stderr == ""
    assert stored(fake) == [b"first", b"child", b"parent"]


def test_a_dropped_client_of_any_class_is_closed_without_a_garbage_collection(fake):
    program = """
        import gc, psutil, threading, time
        gc.disable()
        descriptors = psutil.Process().num_fds()
        sync.Producer(settings).send("orders", b"x").result()
        sync.Admin(bootstrap_servers=sys.argv[1]).list_topics()
        sync.ShareConsumer(bootstrap_servers=sys.argv[1], group_id="workers")
        for _ in range(2):
            consumer = sync.Consumer(bootstrap_servers=sys.argv[1], group_id="g", auto_offset_reset="earliest")
            consumer.subscribe("orders")
            print(next(consumer).offset)
            del consumer
            while threading.active_count() > 1: time.sleep(0.01)
        assert psutil.Process().num_fds() == descriptors
    """
    done = run(fake, program)
    assert done.stdout == "0\n0\n"
    assert ["are not committed" in line for line in done.stderr.splitlines()] == [True, True]


@pytest.mark.parametrize("call", ["send('absent', b'x')", "flush()", "send_and_wait('orders', b'x')"])
def test_a_logging_handler_may_wait_for_a_client_whose_loop_logs(fake, call):
    fake.script(PRODUCE, *[InjectedFault.SILENCE] * 20)
    program = f"""
        import logging
        producer = sync.Producer(
            bootstrap_servers=sys.argv[1], max_block_ms=3000, request_timeout_ms=500, delivery_timeout_ms=600
        )
        class Handler(logging.Handler):
            def emit(self, line):
                print(line.name)
                if line.name == "root":
                    producer.send("orders", b"x", on_delivery=lambda *_: logging.getLogger("callback").error("failed"))
                    try:
                        producer.{call}
                    except blumfeld.ClientError:
                        pass
        logging.root.addHandler(Handler())
        logging.error("first")
    """
    assert set(run(fake, program).stdout.split()) == {"root", "callback", "blumfeld.client"}


def test_a_handler_of_debug_lines_may_start_its_producer_on_first_use_and_after_a_fork(fake):
    program = """
        import logging
        class Handler(logging.Handler):
            producer = None
            def emit(self, line):
                self.producer = self.producer or sync.Producer(bootstrap_servers=sys.argv[1])
                self.producer.send_and_wait("orders", line.getMessage())
        logging.basicConfig(level="DEBUG", handlers=[Handler()])
        logging.debug("parent")
        if not os.fork():
            logging.debug("child")
            os._exit(0)
        os.wait()
    """
    assert run(fake, program).stderr == ""
    assert stored(fake) == [b"parent", b"child"]


@pytest.mark.parametrize("key", ["None", 'b"key"'])
@pytest.mark.parametrize("child_loop", ["loop", "asyncio.new_event_loop()"])
def test_a_forked_child_cannot_send_with_an_asyncio_producer_that_its_parent_uses(fake, child_loop, key):
    done = run(
        fake,
        f"""
        loop, producer = asyncio.new_event_loop(), blumfeld.Producer(settings)
        for _ in range(3): loop.run_until_complete(producer.send("orders", b"parent", key={key}))
        if not os.fork():
            try:
                {child_loop}.run_until_complete(producer.send("orders", b"child", key={key}))
            except RuntimeError as error:
                print(error, flush=True)
            os._exit(0)
        os.wait()
        loop.run_until_complete(producer.close())
        """,
    )
    assert "inherited through a fork" in done.stdout
    assert stored(fake) == [b"parent"] * 3


def test_a_forked_child_can_use_an_asyncio_producer_that_its_parent_has_only_created(fake):
    run(
        fake,
        """
        async def main():
            async with producer:
                await producer.send("orders", b"child")
        producer = blumfeld.Producer(settings)
        os.wait() if os.fork() else asyncio.run(main())
        """,
    )
    assert stored(fake) == [b"child"]


def test_a_send_that_fails_in_a_test_leaves_the_exit_code_to_pytest(fake, tmp_path):
    fake.script(PRODUCE, refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED))
    (tmp_path / "test_shop.py").write_text(f"""
import concurrent.futures
from blumfeld.sync import Producer
producer = Producer(bootstrap_servers="{fake.bootstrap_servers}")
def test_send(): concurrent.futures.wait([producer.send("orders", b"x")])
""")
    done = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr
