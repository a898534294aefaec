"""The filters and the range of a request that searches records. All functions raise BadRequest and FilterError."""

from typing import Final

from tools.console.groups import position_of
from tools.http.arguments import Arguments, BadRequest
from tools.positions import Beginning, Position, Since, duration_ms
from tools.search.columns import Columns, split_paths
from tools.search.selection import Selection

_TOPICS_MAX: Final = 100


def topics_of(arguments: Arguments) -> list[str]:
    """Return the names in `topics`, such as `orders, bills`, or else the `topic`."""
    if not arguments.has("topics"):
        return [arguments.text("topic")]
    topics = list(dict.fromkeys(arguments.text("topics").replace(",", " ").split()))
    if not 0 < len(topics) <= _TOPICS_MAX:
        raise BadRequest(f"name 1 to {_TOPICS_MAX} topics, with commas between them")
    return topics


def selection_of(arguments: Arguments) -> Selection:
    """`findings` and `decoding_problem` are those of the response before, in a search that takes several requests."""
    wanted = Selection(
        exact_key=arguments.text("exact_key").encode() if arguments.has("exact_key") else None,
        keys=[arguments.text("key", "").encode()],
        headers=[arguments.text("header", "")],
        texts=[arguments.text("text", "").encode()],
        fields=[arguments.text("field", "")],
        conditions=[arguments.text("where", "")],
        ignores_case=arguments.flag("ignore_case"),
    )
    wanted.counts.update(arguments.counts("findings"))
    wanted.decoding_problem = arguments.text("decoding_problem", "")
    return wanted


def columns_of(arguments: Arguments) -> Columns | None:
    paths = split_paths(arguments.text("columns", ""))
    return Columns(paths) if paths else None


def start_of(arguments: Arguments) -> Position:
    """A list of the newest records goes back to the beginning, so that is where all its matches start."""
    return Beginning() if arguments.text("from", "newest") == "newest" else position_of(arguments, "from")


def until_of(arguments: Arguments) -> Position | None:
    return position_of(arguments, "until") if arguments.has("until") else None


def fixed_ages(arguments: Arguments, start: Position | None, until: Position | None) -> dict[str, str]:
    """Return the times for which ages in `from` and `until` stand now. The next request of a search passes these."""
    return {
        name: f"@{position.timestamp_ms}"
        for name, position in (("from", start), ("until", until))
        if isinstance(position, Since) and duration_ms(arguments.text(name)) is not None
    }
