"""The checker finds each anomaly that is planted, and none in a history that has none."""

from pathlib import Path

import pytest

from tools.verify.history import Kind, Operation, analyse, dump, load, lost_items

P = "orders-0"


def wrote(process: str, *sends: tuple[int, int | None], kind: Kind = Kind.OK, at_s: float = 0.0) -> Operation:
    """(value, offset) of each."""
    return Operation(
        process=process,
        kind=kind,
        invoked_s=at_s,
        completed_s=at_s + 1,
        sends=tuple((P, value, offset) for value, offset in sends),
    )


def read(process: str, *reads: tuple[int, int], final: bool = False, reset: bool = False) -> Operation:
    """(offset, value) of each."""
    return Operation(
        process=process,
        kind=Kind.OK,
        reads=tuple((P, offset, value) for offset, value in reads),
        reset=(P,) if reset else (),
        final=final,
    )


GOOD = [
    wrote("a", (10, 0), (11, 1), at_s=0),
    wrote("a", (12, None), kind=Kind.INFO, at_s=2),
    wrote("b", (13, None), kind=Kind.FAIL, at_s=2),
    wrote("b", (14, 3), at_s=4),
    read("c", (0, 10), (1, 11), (2, 12)),
    read("c", (3, 14)),
    read("c", (1, 11), (2, 12), reset=True),
    read("final", (0, 10), (1, 11), (2, 12), (3, 14), final=True),
]


def test_a_good_history_has_no_anomaly() -> None:
    assert analyse(GOOD) == []


@pytest.mark.parametrize(
    ("name", "planted"),
    [
        ("lost-write", [wrote("a", (20, 2), at_s=9)]),
        ("lost-write", [wrote("a", (20, 9), at_s=9), read("d", (9, 20))]),
        ("unseen", [wrote("a", (20, 4), at_s=9)]),
        ("unseen", [wrote("a", (20, None), at_s=9)]),
        ("duplicate", [read("d", (4, 10))]),
        ("inconsistent-offsets", [wrote("a", (20, 3), at_s=9), read("d", (3, 20))]),
        ("phantom-read", [read("d", (4, 99))]),
        ("G1a", [read("d", (4, 13))]),
        ("precommitted-read", [Operation(process="d", kind=Kind.OK, sends=((P, 20, 4),), reads=((P, 4, 20),))]),
        ("poll-skip", [read("d", (0, 10)), read("d", (3, 14))]),
        ("int-poll-skip", [read("d", (0, 10), (3, 14))]),
        ("nonmonotonic-poll", [read("d", (1, 11)), read("d", (0, 10))]),
        ("int-nonmonotonic-poll", [read("d", (1, 11), (0, 10))]),
        ("nonmonotonic-send", [wrote("d", (20, 5)), wrote("d", (21, 4))]),
        ("int-nonmonotonic-send", [wrote("d", (20, 5), (21, 4))]),
        ("int-send-skip", [wrote("d", (20, 4), (22, 6)), wrote("e", (21, 5))]),
        (
            "stale-hw",
            [
                Operation(process="d", kind=Kind.OK, latest=((P, 4),)),
                Operation(process="d", kind=Kind.OK, latest=((P, 3),)),
            ],
        ),
        ("gap", [wrote("a", (20, 5), at_s=9), read("final", (5, 20), final=True)]),
        ("ack-order", [wrote("a", (20, 5), at_s=9), wrote("b", (21, 4), at_s=11)]),
    ],
)
def test_a_planted_anomaly_is_found(name: str, planted: list[Operation]) -> None:
    assert name in {anomaly.name for anomaly in analyse([*GOOD, *planted])}


def test_without_a_final_read_nothing_is_lost_yet() -> None:
    assert analyse([wrote("a", (10, 0)), read("c", (0, 10)), wrote("a", (11, 1), at_s=2)]) == []


def test_writes_that_overlap_in_time_may_be_in_any_order() -> None:
    assert analyse([wrote("a", (10, 1), at_s=0.0), wrote("b", (11, 0), at_s=0.5)]) == []


def test_a_history_is_the_same_after_it_was_written_down(tmp_path: Path) -> None:
    assert load(dump(GOOD).splitlines()) == GOOD


def test_an_item_that_was_acknowledged_twice_must_be_stored_twice():
    assert lost_items(["a", "b", "a", None], ["b", "x", "a", None]) == ["a"]
    assert lost_items(["a", "a"], ["a", "a", "a"]) == []


def test_a_line_that_is_no_operation_is_named() -> None:
    with pytest.raises(ValueError, match="line 2"):
        load([*dump(GOOD[:1]).splitlines(), '{"process": "a", "kind": "maybe"}'])
