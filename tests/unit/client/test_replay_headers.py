import pytest

from client.replay_headers import headers_for_group, is_for_other_group

HEADERS = (("trace", b"1"), *headers_for_group("billing", "orders", b"k", b"20"))


def test_only_the_named_group_handles_a_replayed_record():
    assert not is_for_other_group("billing", "orders", b"k", b"20", HEADERS)
    assert is_for_other_group("totals", "orders", b"k", b"20", HEADERS)


def test_the_headers_keep_their_stored_form():
    assert HEADERS[1:] == (("__replay.group", b"billing"), ("__replay.record", b"orders/706a990e"))


@pytest.mark.parametrize("record", [("invoices", b"k", b"20"), ("orders", b"j", b"20"), ("orders", b"k", None)])
def test_every_group_handles_another_record_to_which_a_program_has_copied_the_headers(record):
    assert not is_for_other_group("totals", *record, HEADERS)


@pytest.mark.parametrize("headers", [(), HEADERS[:2], HEADERS[::2], (("__replay.group", None), HEADERS[2])])
def test_every_group_handles_a_record_without_both_headers(headers):
    assert not is_for_other_group("totals", "orders", b"k", b"20", headers)
