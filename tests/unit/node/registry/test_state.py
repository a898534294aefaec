"""The registry's state is the same before and after compaction."""

from node.registry.deletion import decide_delete_version
from node.registry.records import Record
from node.registry.state import State

OLD_KEY = b'{"subject":"s","version":1,"magic":0,"keytype":"SCHEMA"}'
DELETED = Record(OLD_KEY, b'{"subject":"s","version":1,"id":7,"schema":"not parsed","deleted":true}')


def replayed(records):
    state = State()
    for record in records:
        state.replay(record, 0)
    return state


def test_a_permanent_delete_survives_compaction_and_keeps_the_highest_id():
    log = [DELETED, *decide_delete_version(replayed([DELETED]), "s", 1, permanent=True).records]
    compacted = replayed(Record(key, value) for key, value in dict(log).items() if value is not None)
    assert (compacted.entries, compacted.highest_ids) == ({}, {".": 7})


def test_a_second_text_under_an_id_and_damaged_records_are_skipped():
    second = Record(b'{"keytype":"SCHEMA","subject":"t","version":1}', b'{"id":7,"schema":"other"}')
    state = replayed([DELETED, second, Record(b"\xff", b""), Record(OLD_KEY, b'{"id":[]}')])
    assert (list(state.entries), state.content_of(".", 7).text) == (["s"], "not parsed")
