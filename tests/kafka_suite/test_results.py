"""A run continues from the complete results of the same code, and from no others."""

from tests.kafka_suite.build import fingerprint
from tests.kafka_suite.results import Result, Status, discard_results, read_results


def test_an_unfinished_line_is_no_result_and_does_not_corrupt_the_next_one(tmp_path):
    file = tmp_path / "results.tsv"
    file.write_text("a\tpassed\t1.50\t\nb\tfailed\t2.00\ttimed out\nc\tpass")
    assert read_results(file) == {"a": Result(Status.PASSED, 1.5), "b": Result(Status.FAILED, 2, "timed out")}
    discard_results(file, {"b"})
    assert file.read_text() == "a\tpassed\t1.50\t\n"


def test_the_fingerprint_changes_with_the_name_or_the_content_of_a_file(tmp_path):
    first, second = tmp_path / "first.py", tmp_path / "second.py"
    first.write_text("x = 1")
    second.write_text("x = 1")
    before = fingerprint([first, second])
    assert fingerprint([second, first]) == before
    assert fingerprint([first]) != fingerprint([second])
    second.write_text("x = 2")
    assert fingerprint([first, second]) != before
