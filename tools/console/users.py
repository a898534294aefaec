"""The API of the users' page. A password is hashed here, and appears in no response."""

from typing import Any, Final

from client.admin.users import ScramCredentialInfo
from cluster.security.scram import ITERATIONS_MIN, ScramMechanism
from tools.console.rights import needing
from tools.console.session import Session
from tools.http.arguments import Arguments, BadRequest
from tools.names import check_user_name
from tools.security import users

_NEW_CREDENTIALS: Final = [ScramCredentialInfo(mechanism=each, iterations=ITERATIONS_MIN) for each in ScramMechanism]


async def list_users(session: Session, arguments: Arguments) -> dict[str, Any]:
    with needing("Describe", "list users"):
        found = await users.list_users(await session.reachable_admin())
    return {
        "users": [
            {
                "name": name,
                "mechanisms": [each.mechanism.sasl_name for each in infos],
                "is_own": name == session.user_name,
            }
            for name, infos in found.items()
        ]
    }


async def create(session: Session, arguments: Arguments) -> dict[str, Any]:
    name, password = arguments.text("name"), arguments.text("password")
    check_user_name(name)
    with needing("Describe and Alter", "create users"):
        if await users.credentials_of(session.admin, name):
            raise BadRequest(f"the user {name} exists already -> change that user's password, or choose another name")
        await users.set_password(session.admin, name, password, _NEW_CREDENTIALS)
    return {}


async def change_password(session: Session, arguments: Arguments) -> dict[str, Any]:
    """Replace all credentials of a user, and keep their mechanisms and iterations."""
    name, password = arguments.text("name"), arguments.text("password")
    with needing("Describe and Alter", "change passwords"):
        await users.set_password(session.admin, name, password, await _credentials_to_change(session, name))
    return {}


async def delete(session: Session, arguments: Arguments) -> dict[str, Any]:
    name = arguments.text("name")
    with needing("Describe and Alter", "delete users"):
        credentials = await _credentials_to_change(session, name)
        if (error := await users.delete_user(session.admin, name, credentials, session.sasl_mechanism)) is not None:
            raise error
    return {"has_acls": await users.has_acls(session.admin, name)}


async def _credentials_to_change(session: Session, name: str) -> tuple[ScramCredentialInfo, ...]:
    if name == session.user_name:
        raise BadRequest(
            f"the console authenticates as {name}, and would lock itself out -> use the command: blumfeld user"
        )
    if not (credentials := await users.credentials_of(session.admin, name)):
        raise BadRequest(f"there is no user {name}")
    return credentials
