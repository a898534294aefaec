"""Reads the passwords that a file names, and compares them by authenticating, because a cluster shows no password."""

import asyncio
import io
import os
import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import starmap
from pathlib import Path
from typing import Final

from client.config import ClientConfig
from client.errors import AuthenticationError
from client.network.client import Cluster
from cluster.config.values import ConfigError
from cluster.errors import ErrorCode
from cluster.security.scram import ScramMechanism
from tools.declared.model import Declaration, Password
from tools.declared.plan import Plan, Risk, SetPassword, Step
from tools.security.logins import user_name_of
from tools.security.passwords import read_password

_CONCURRENCY_MAX: Final = 4
_USUAL_VARIABLE: Final = re.compile(r"[A-Z]+|[A-Z0-9]+(_+[A-Z0-9]+)+_*")


def passwords_for(plan: Plan, declared: Declaration) -> dict[str, str]:
    """Read the passwords that the plan sets, and no others. Raises ConfigError."""
    users = (each.name for each in plan.steps if isinstance(each.action, SetPassword))
    return {user: _read(user, password) for user in users if (password := declared.services[user].password)}


async def plan_passwords(
    own: ClientConfig, declared: Declaration, existing: Mapping[str, Collection[ScramMechanism]]
) -> Plan:
    """Compare the passwords of the `existing` users. `own` is the command's config. Raises KafkaError."""
    limit = asyncio.Semaphore(_CONCURRENCY_MAX)

    async def compare(user: str, source: Password) -> Plan:
        try:
            password = _read(user, source)
        except ConfigError as error:
            return Plan(unknown=[str(error)])
        async with limit:
            is_same = await is_accepted(own, user, password, existing[user])
        if is_same:
            return Plan()
        if is_same is False and user == user_name_of(own):
            advice = f"run apply as another user, or first run: blumfeld user create {user}"
            return Plan(refusals=[f"service {user} is the user of this command, and has another password -> {advice}"])
        text = "change the password" if is_same is False else "set the password, which only a SCRAM login can compare"
        risk = Risk(f"{user}/password", "clients with another password can no longer authenticate")
        # A mechanism that the file omits must not keep the old password.
        return Plan([Step("service", user, text, SetPassword(user, tuple(existing[user])), risk)])

    sources = {name: each.password for name, each in declared.services.items() if each.password and existing.get(name)}
    plan = Plan()
    for each in await asyncio.gather(*starmap(compare, sources.items())):
        plan.extend(each)
    return plan


async def is_accepted(own: ClientConfig, user: str, password: str, mechanisms: Iterable[ScramMechanism]) -> bool | None:
    """Return None if the listener offers none of the mechanisms. Raises KafkaError."""
    results = {await _authenticate(own, user, password, each.sasl_name) for each in mechanisms} - {None}
    if results:
        return all(results)
    # PLAIN may have passwords of its own, so its refusal says nothing of the SCRAM credentials.
    return True if own.sasl_mechanism == "PLAIN" and await _authenticate(own, user, password, "PLAIN") else None


async def _authenticate(own: ClientConfig, user: str, password: str, mechanism: str) -> bool | None:
    if not own.uses_sasl:
        return None
    config = replace(own, sasl_mechanism=mechanism, sasl_username=user, sasl_password=password, sasl_jaas_config="")
    cluster = Cluster(config)
    try:
        await cluster.retrying(cluster.any_connection, cluster.deadline())
    except AuthenticationError as error:
        if error.code not in (ErrorCode.SASL_AUTHENTICATION_FAILED, ErrorCode.UNSUPPORTED_SASL_MECHANISM):
            raise
        return False if error.code is ErrorCode.SASL_AUTHENTICATION_FAILED else None
    finally:
        await cluster.close()
    return True


def _read(user: str, password: Password) -> str:
    """Raises ConfigError. A template may have put the password where its source belongs, so that is rarely named."""
    source, subject = password.source, f"the password of {user}"
    if isinstance(source, Path):
        try:
            with source.open("rb") as file:
                return read_password(file, f"the file of {subject}")
        except (OSError, ValueError) as error:
            cause = getattr(error, "strerror", "the path is invalid")
            raise ConfigError(f"{subject} is missing: its file cannot be read: {cause}") from None
    with suppress(KeyError):
        return read_password(io.BytesIO(os.fsencode(os.environ[source])), f"the variable {source}")
    if _USUAL_VARIABLE.fullmatch(source) and source not in os.environ.values():
        raise ConfigError(f"{subject} is missing -> set the variable {source}")
    raise ConfigError(f"{subject} is missing -> set the variable that the file names; write its name, without ${{...}}")
