"""The API of the quotas' page."""

from typing import Any

from tools.console.rights import needing
from tools.console.session import Session
from tools.http.arguments import Arguments, BadRequest
from tools.security.quotas import check_entity, entity_text, parse_limit, quota_name


async def list_quotas(session: Session, arguments: Arguments) -> dict[str, Any]:
    with needing("DescribeConfigs", "list quotas"):
        quotas = await (await session.reachable_admin()).describe_client_quotas()
    return {
        "quotas": [
            # The limits are text, as JSON has no infinity.
            {
                "entity": dict(each.entity),
                "title": entity_text(each.entity),
                "limits": {name: f"{value:.15g}" for name, value in each.limits.items()},
            }
            for each in quotas
        ]
    }


async def set_limits(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Set limits of an entity, and keep its others. A null limit is removed, and a null name selects the default."""
    limits = {
        quota_name(name): None if text is None else parse_limit(quota_name(name), text)
        for name, text in arguments.texts("limits").items()
    }
    if not limits:
        raise BadRequest("nothing to change -> fill in a limit")
    check_entity(entity := arguments.texts("entity"), limits)
    with needing("AlterConfigs", "change quotas"):
        await session.admin.alter_client_quotas(entity, limits)
    return {}
