"""Renders the two tables of results in docs/protocol.md."""

from collections.abc import Mapping, Sequence

from tests.kafka_suite.expectations import Expectation, Kind

BEGIN = "<!-- `make kafka-tests` writes from here -->"
END = "<!-- to here -->"


def render(title: str, expectations: Sequence[Expectation], passed: int, counts: Mapping[Expectation, int]) -> str:
    """`counts` has the number of tests that did not pass for each reason."""

    def rows(kind: Kind, label: str) -> list[tuple[str, int]]:
        return [(f"{label}: {each.reason}", counts.get(each, 0)) for each in expectations if each.kind is kind]

    differences = {each: counts.get(each, 0) for each in expectations if each.kind is Kind.DIFFERENCE}
    outcomes = [
        *rows(Kind.FAILED, "failed"),
        ("failed: a deliberate difference, listed below", sum(differences.values())),
        ("failed: depends on timing", sum(count for _, count in rows(Kind.TIMING, ""))),
        *rows(Kind.NOT_STARTED, "not started"),
        *rows(Kind.NOT_APPLICABLE, "not applicable"),
        ("all", passed + sum(counts.values())),
    ]
    lines = [
        title,
        "",
        "| Outcome | Tests |",
        "|---|---|",
        f"| **passed** | **{passed:,}** |",
        *(f"| {outcome} | {count:,} |" for outcome, count in outcomes),
        "",
        "| Blumfeld | Apache Kafka | Reason | Tests |",
        "|---|---|---|---|",
        *(f"| {each.blumfeld} | {each.kafka} | {each.reason} | {count:,} |" for each, count in differences.items()),
    ]
    return "\n".join(lines)


def with_tables(page: str, tables: str) -> str:
    """Return the page with `tables` between its markers. Raises ValueError if it lacks them."""
    before, _, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise ValueError(f"the page lacks the markers {BEGIN} and {END}")
    return f"{before}{BEGIN}\n{tables}\n{END}{after}"
