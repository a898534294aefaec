"""Sets passwords and deletes users. A request may change only one credential of a user, so each takes several."""

from collections.abc import Iterable

from client.admin.admin import Admin
from client.admin.users import NewScramCredential, ScramCredentialInfo
from cluster.errors import ErrorCode, KafkaError
from cluster.security.acls import AclFilter
from cluster.security.principals import user


async def list_users(admin: Admin) -> dict[str, tuple[ScramCredentialInfo, ...]]:
    """Return each user's credentials, in the order of the names. Raises KafkaError."""
    found = await admin.describe_user_scram_credentials()
    return {name: infos for name in sorted(found) if not isinstance(infos := found[name], KafkaError)}


async def credentials_of(admin: Admin, name: str) -> tuple[ScramCredentialInfo, ...]:
    """Return a user's credentials, or none if the user does not exist. Raises KafkaError."""
    found = (await admin.describe_user_scram_credentials([name]))[name]
    if not isinstance(found, KafkaError):
        return found
    if found.code is not ErrorCode.RESOURCE_NOT_FOUND:
        raise found
    return ()


async def set_password(admin: Admin, name: str, password: str, credentials: Iterable[ScramCredentialInfo]) -> None:
    """Raises KafkaError."""
    for each in credentials:
        new = NewScramCredential(user=name, password=password, mechanism=each.mechanism, iterations=each.iterations)
        if (error := (await admin.alter_user_scram_credentials([new]))[name]) is not None:
            raise error


async def delete_user(
    admin: Admin, name: str, credentials: Iterable[ScramCredentialInfo], own_mechanism: str
) -> KafkaError | None:
    """A user that deletes itself is disconnected with the credential of `own_mechanism`, so that one goes last."""
    for each in sorted(credentials, key=lambda each: each.mechanism.sasl_name == own_mechanism):
        if (error := (await admin.alter_user_scram_credentials(deleted=[(name, each.mechanism)]))[name]) is not None:
            return error
    return None


async def has_acls(admin: Admin, name: str) -> bool:
    """Return whether ACLs are known to name the user. A new user with the same name would inherit them."""
    try:
        return bool(await admin.describe_acls(AclFilter(principal=user(name))))
    except KafkaError:
        # There is no authorizer, or this user may not describe ACLs.
        return False
