"""Values of open transactions, against a model that replays the log."""

from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.open_transactions import OpenTransactions, Producer

KEYS, PRODUCERS = st.sampled_from("ab"), st.integers(1, 3)
STEPS = st.one_of(
    st.tuples(st.just("write"), PRODUCERS, KEYS),
    st.tuples(st.just("write"), st.none(), KEYS),
    st.tuples(st.sampled_from(["commit", "abort"]), PRODUCERS, st.none()),
)


@given(st.lists(STEPS, min_size=8, max_size=40))
def test_a_key_has_its_last_committed_write_in_any_order_of_transaction_ends(steps):
    waiting, current = OpenTransactions(), {}
    #: Offset -> [key, the producer while its transaction is open, or afterwards whether the write was committed].
    log = {}
    for offset, (action, producer_id, key) in enumerate([*steps, *(("abort", each, None) for each in (1, 2, 3))]):
        if action == "write" and producer_id is None:
            log[offset] = [key, "counts"]
            waiting.supersede(key)
            current[key] = offset
        elif action == "write":
            log[offset] = [key, producer_id]
            waiting.write(Producer(producer_id, 0), key, offset)
        else:
            for entry in log.values():
                if entry[1] == producer_id:
                    entry[1] = "counts" if action == "commit" else "aborted"
            current.update(waiting.end(Producer(producer_id, 1), committed=action == "commit"))
        assert current == {key: at for at, (key, state) in log.items() if state == "counts"}
        pending = {(state, key) for at, (key, state) in log.items() if state in (1, 2, 3) and at > current.get(key, -1)}
        assert {(producer.producer_id, key) for producer, key, _ in waiting} == pending
        assert (len(waiting), bool(waiting)) == (len(pending), bool(pending))
        assert {key for key in "ab" if key in waiting} == {key for _, key in pending}
    assert not waiting._keys
