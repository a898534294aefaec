"""Refuses a change of another cluster or topic than its page has shown, or than the console first saw."""

from collections.abc import Mapping
from typing import Final

from tools.changes.errors import PreviewOutdated
from tools.changes.topics import topic_as_seen
from tools.console.session import Session
from tools.http.arguments import Arguments

#: Each response has the cluster's id in this header, and a page returns the first id that it got.
CLUSTER_HEADER: Final = "x-blumfeld-cluster"


async def check_shown_ids(session: Session, path: str, arguments: Arguments, headers: Mapping[str, str]) -> None:
    """Every changing request passes this check. A script may omit the ids. Raises KafkaError and PreviewOutdated."""
    if path in ("node", "load/stop"):
        # These reach no broker, so they work in an outage.
        session.check_directory()
    elif path.startswith("fault/"):
        # A fault in the proxy must be removable while no broker responds.
        await session.check_identity()
    else:
        await session.check_before_change()
    if headers.get(CLUSTER_HEADER) not in (None, session.cluster_id):
        raise PreviewOutdated("this page shows another cluster than the console has now -> load the page again")
    if arguments.has("topic_id"):
        name = arguments.text("name" if path.startswith("topic/") else "topic")
        await topic_as_seen(session.admin, name, arguments.text("topic_id"))
