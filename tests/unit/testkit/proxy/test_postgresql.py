"""Only the execution of a statement is a write, and a connection passes unchanged until one has to fail."""

import random

import pytest

from testkit.proxy.postgresql import Session, is_postgresql
from testkit.proxy.sink_requests import Effect
from tests.unit.testkit.proxy.postgresql_messages import STARTUP, execute, message, prepare, query

SSL_REQUEST = (8).to_bytes(4) + (80877103).to_bytes(4)


@pytest.mark.parametrize(
    ("sql", "effect", "target"),
    [
        (
            '/* orm */ INSERT INTO public."Bills"(id) VALUES (1) ON CONFLICT DO UPDATE SET n = 1',
            "WRITE",
            "INSERT public.bills",
        ),
        ("-- why\nupdate only bills set n = 1", "WRITE", "UPDATE bills"),
        ("delete from bills", "WRITE", ""),
        ("with new as (insert into bills values (1) returning id) select * from new", "WRITE", "INSERT bills"),
        ("with one as (select 1) merge into bills using one", "WRITE", "MERGE bills"),
        ("COPY bills (id, n) FROM STDIN BINARY", "WRITE", "COPY bills"),
        ("call store(1)", "WRITE", "CALL store"),
        ("begin; insert into bills values (1); commit", "WRITE", "INSERT bills"),
        ("select * from bills for update skip locked", "READ", ""),
        ("with one as (select 1) select * from one for update of one", "READ", ""),
        ("select '; insert into bills'", "READ", ""),
        ("copy bills to stdout", "READ", ""),
        ("prepare p as insert into bills values ($1)", "READ", ""),
        ("commit", "UNKNOWN", ""),
        ("EXECUTE store(1)", "UNKNOWN", ""),
        ("DO $$ BEGIN INSERT INTO bills VALUES (1); END $$", "UNKNOWN", ""),
        ("select $1, $a$ $$; insert into bills $a$", "READ", ""),
        ("-- ping", "UNKNOWN", ""),
    ],
)
def test_a_statement_has_its_effect_when_it_is_executed(sql, effect, target):
    other = prepare(b"other", "insert into others values (1)")
    for sent in (query(sql), prepare(b"s1", sql) + other + execute(b"s1")):
        *earlier, last = Session().requests(STARTUP + sent)
        assert (last.effect.name, last.target) == (effect, target)
        assert {each.effect for each in earlier} == {Effect.UNKNOWN}


@pytest.mark.parametrize(
    ("between", "is_write"),
    [("select 1", True), ("rollback to savepoint a", True), ("rollback", False), ("end", False)],
)
def test_a_commit_is_a_write_only_if_its_transaction_has_written(between, is_write):
    sent = b"".join(map(query, ("start transaction", "insert into bills", between, "commit")))
    assert list(Session().requests(STARTUP + sent))[-1].is_write == is_write


@pytest.mark.parametrize("seed", range(20))
def test_any_bytes_pass_unchanged_however_they_are_split(seed):
    rng = random.Random(seed)
    messages = [message(bytes([rng.choice(b"QPBECS")]), rng.randbytes(rng.randrange(9))) for _ in range(30)]
    # The last bytes are no message.
    stream = b"".join(messages) + b"Q\xff" + rng.randbytes(50)
    cuts = sorted(rng.sample(range(len(stream)), 40))
    pieces = [stream[start:end] for start, end in zip([0, *cuts], [*cuts, None], strict=True)]
    session = Session()
    assert b"".join(each.data for piece in (STARTUP, *pieces) for each in session.requests(piece)) == STARTUP + stream
    assert b"".join(map(Session().responses, pieces)) == stream


@pytest.mark.parametrize(("answer", "is_write"), [(b"N", True), (b"S", False)])
def test_only_a_connection_without_tls_shows_writes(answer, is_write):
    assert list(map(is_postgresql, (SSL_REQUEST, STARTUP, b"POST / HTTP/1.1"))) == [True, True, False]
    session = Session()
    assert [each.data for each in session.requests(SSL_REQUEST)] == [SSL_REQUEST]
    assert session.responses(answer) == answer
    assert list(session.requests(STARTUP + query("insert into bills")))[-1].is_write == is_write
