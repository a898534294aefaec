"""The registry's state is the same before and after compaction."""

import pytest

from node.registry.configs import decide_set_mode
from node.registry.deletion import decide_delete_subject, decide_delete_version
from node.registry.records import Record, schema_key, scope_record
from node.registry.state import State

OLD_KEY = b'{"subject":"s","version":1,"magic":0,"keytype":"SCHEMA"}'
DELETED = Record(OLD_KEY, b'{"subject":"s","version":1,"id":7,"schema":"not parsed","deleted":true}')


def replayed(records):
    state = State()
    for record in records:
        state.replay(record, 0)
    return state


def live(version):
    return Record(schema_key("s", version), b'{"id":%d,"schema":"%d"}' % (version, version))


def compact(log):
    return [each for at, each in enumerate(log) if each.value is not None and each.key not in dict(log[at + 1 :])]


@pytest.mark.parametrize("foreign", [False, True], ids=["own key", "key of another registry"])
@pytest.mark.parametrize(
    "remove",
    [
        lambda state: decide_delete_subject(state, "s", permanent=True),
        lambda state: decide_delete_version(state, "s", 1, permanent=True),
        lambda state: decide_set_mode(state, None, {"mode": "IMPORT"}, force=False),
    ],
    ids=["subject", "last version", "import"],
)
def test_no_record_of_a_permanently_deleted_subject_remains(remove, foreign):
    (deletion,) = decide_delete_subject(replayed([live(1)]), "s", permanent=False).records
    key = b'{"subject":"s","magic":0,"keytype":"DELETE_SUBJECT"}' if foreign else deletion.key
    log = [live(1), Record(key, deletion.value)]
    log += remove(replayed(log)).records
    assert [each for each in compact(log) if b'"s"' in each.key] == []
    assert replayed(log).deletion_keys("s") == []


def test_a_subject_stays_soft_deleted_while_it_has_a_version():
    log = [live(1), live(2), scope_record("DELETE_SUBJECT", "s", {"version": 2})]
    log += decide_delete_version(replayed(log), "s", 2, permanent=True).records
    assert [each.is_deleted for each in replayed(compact(log)).versions("s", deleted=True)] == [True]


def test_the_versions_that_another_registry_has_cleared_do_not_come_back():
    log = [
        live(1),
        scope_record("DELETE_SUBJECT", "s", {"version": 1}),
        scope_record("CLEAR_SUBJECT", "s", {}),
        live(2),
    ]
    for permanent in (False, True):
        log += decide_delete_version(replayed(log), "s", 2, permanent=permanent).records
    assert replayed(compact(log)).entries == {}


def test_a_permanent_delete_survives_compaction_and_keeps_the_highest_id():
    log = [DELETED, *decide_delete_version(replayed([DELETED]), "s", 1, permanent=True).records]
    compacted = replayed(compact(log))
    assert (compacted.entries, compacted.highest_ids) == ({}, {".": 7})


def test_a_second_text_under_an_id_and_damaged_records_are_skipped():
    second = Record(b'{"keytype":"SCHEMA","subject":"t","version":1}', b'{"id":7,"schema":"other"}')
    state = replayed([DELETED, second, Record(b"\xff", b""), Record(OLD_KEY, b'{"id":[]}')])
    assert (list(state.entries), state.content_of(".", 7).text) == (["s"], "not parsed")
