"""Users and certificates, as people tell the images of Apache, Confluent and Bitnami of them.

Those images make keys out of variables and mounted files when they start; this module makes the same ones. What would
have let somebody in, kept somebody out or encrypted something there does so here, or is refused: nobody may rely on a
password that nobody asks for. Passwords that those images choose themselves, which all the world knows, are not taken.

Pure: receives the environment and what is in the files that `wanted_files` names.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field
from typing import Final

from cluster.config.changed_meanings import escape_warnings
from cluster.config.properties import parse_value
from cluster.config.sasl import MECHANISMS, OAUTHBEARER, PLAIN
from cluster.config.values import ConfigError
from cluster.security.jaas import JaasError, LoginModule, parse_file, render
from cluster.value_class import value_class

#: Variables that are no keys, and are taken here.
_OWN: Final = re.compile(
    r"KAFKA_(?:CLIENT_(?:USERS|PASSWORDS|LISTENER_NAME)|INTER_BROKER_(?:USER|PASSWORD)|CONTROLLER_(?:USER|PASSWORD)"
    r"|CERTIFICATE_PASSWORD|TLS_.+|KRAFT_BOOTSTRAP_SCRAM_USERS)(?:_FILE)?"
    r"|KAFKA_SSL_(?:KEYSTORE_FILENAME|TRUSTSTORE_FILENAME|(?:KEY|KEYSTORE|TRUSTSTORE)_CREDENTIALS)"
)
#: Bitnami's variables that may name a file instead, under the name with _FILE.
_IN_FILES: Final = (
    "KAFKA_CLIENT_USERS",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CERTIFICATE_PASSWORD",
)
#: Where the images of Apache and Confluent look for stores and for files with their passwords.
_SECRETS: Final = "/etc/kafka/secrets"
_CREDENTIALS: Final = {
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
    "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
}
#: Where the image of Bitnami does.
_CERTIFICATES: Final = ("/opt/bitnami/kafka/config/certs", "/bitnami/kafka/config/certs")
_STORES: Final = ("kafka.keystore.jks", "kafka.truststore.jks")
_PEM: Final = ("kafka.keystore.key", "kafka.keystore.pem", "kafka.truststore.pem")

#: How Java is told of a file with users.
_JAAS: Final = re.compile(r"-Djava\.security\.auth\.login\.config==?[\"']?([^\s\"']+)")
#: The login module of each mechanism.
_MODULES: Final = {
    PLAIN: "org.apache.kafka.common.security.plain.PlainLoginModule",
    "SCRAM-SHA-256": "org.apache.kafka.common.security.scram.ScramLoginModule",
    "SCRAM-SHA-512": "org.apache.kafka.common.security.scram.ScramLoginModule",
    OAUTHBEARER: "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule",
}


@value_class(frozen=True, slots=True)
class ImageSecurity:
    #: Keys of a node. Some hold passwords.
    values: Mapping[str, str] = field(repr=False)
    #: Sentences about variables that change nothing.
    notes: tuple[str, ...]


def is_taken(variable: str) -> bool:
    """Whether a variable is for this module, and is no key."""
    return _OWN.fullmatch(variable) is not None


def wanted_files(environment: Mapping[str, str]) -> Sequence[str]:
    """Files that may be there and have to be known."""
    named = [environment.get(f"{name}_FILE", "") for name in _IN_FILES]
    named += [f"{_SECRETS}/{environment[name]}" for name in _CREDENTIALS if environment.get(name)]
    named += [f"{folder}/{name}" for folder in _CERTIFICATES for name in (*_STORES, *_PEM)]
    return [name for name in (*named, _users_file(environment)) if name]


def without_users(options: str) -> str:
    """Options of Java, without the one that is understood."""
    return _JAAS.sub("", options).strip()


def image_security(
    environment: Mapping[str, str],
    given: Mapping[str, str],
    protocols: Mapping[str, str],
    controller_protocols: Mapping[str, str],
    files: Mapping[str, bytes],
) -> ImageSecurity:
    """What to add to the keys that were `given`, or to put in their place.

    `protocols` are those of the listeners for clients by name, `controller_protocols` that of the controllers' one.
    Raises ConfigError.
    """
    environment = {**environment, **_from_files(environment, files)}
    given = {key.lower(): value for key, value in given.items()}
    logins, controller_logins = (
        [name.lower() for name, protocol in each.items() if protocol.startswith("SASL_")]
        for each in (protocols, controller_protocols)
    )
    values: dict[str, str] = {}
    if any(protocol.endswith("SSL") for protocol in (*protocols.values(), *controller_protocols.values())):
        values |= _stores(environment, files)
        if not any(key.startswith("ssl.keystore.") for key in (*given, *values)):
            values |= _bitnami_stores(environment, files)
        values |= _client_auth(environment, {**protocols, **controller_protocols})
    broker_login = _node_login(environment, "KAFKA_INTER_BROKER", "user")
    values |= _logins(_users(environment, given, logins), broker_login, given, logins)
    if controller_login := _node_login(environment, "KAFKA_CONTROLLER", "controller_user"):
        values |= _controller_logins(controller_login, given, controller_logins)
    values |= _of_jaas_file(environment, {**given, **values}, [*logins, *controller_logins], files)
    return ImageSecurity(values, (*_notes(environment, logins, controller_logins), *_escapes(environment, files)))


def _notes(environment: Mapping[str, str], logins: Sequence[str], controller_logins: Sequence[str]) -> Iterator[str]:
    if environment.get("KAFKA_INTER_BROKER_USER") and not logins:
        yield "KAFKA_INTER_BROKER_USER changes nothing: the listener between brokers asks for no login"
    if environment.get("KAFKA_CONTROLLER_USER") and not controller_logins:
        yield "KAFKA_CONTROLLER_USER changes nothing: the listener of the controllers asks for no login"
    if environment.get("KAFKA_CLIENT_LISTENER_NAME"):
        yield "KAFKA_CLIENT_LISTENER_NAME changes nothing: it is for the scripts of another image"
    if _users_file(environment) and not logins and not controller_logins:
        yield "KAFKA_OPTS names a file with users, but no listener asks who somebody is"


def _from_files(environment: Mapping[str, str], files: Mapping[str, bytes]) -> dict[str, str]:
    """Variables whose values are in files."""
    values = {}
    for name in _IN_FILES:
        path = environment.get(f"{name}_FILE")
        if path:
            if path not in files:
                raise ConfigError(f"{name}_FILE names {path}, which is not there")
            values[name] = _text(files[path])
    return values


# Certificates.


def _stores(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """Those of the images of Apache and Confluent."""
    for store in ("keystore", "truststore"):
        name = environment.get(f"KAFKA_SSL_{store.upper()}_FILENAME")
        if name:
            yield f"ssl.{store}.location", f"{_SECRETS}/{name}"
    for variable, key in _CREDENTIALS.items():
        if environment.get(variable):
            content = files.get(f"{_SECRETS}/{environment[variable]}")
            if content is None:
                # Some write the password itself there, so it is not shown.
                raise ConfigError(f"{variable} is no name of a file in {_SECRETS}, where the password should be")
            yield key, parse_value(_text(content), variable)


def _escapes(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[str]:
    """Warnings about backslashes in the passwords of stores, which the images copy into a properties file."""
    yield from escape_warnings("KAFKA_CERTIFICATE_PASSWORD", environment.get("KAFKA_CERTIFICATE_PASSWORD", ""))
    for variable in _CREDENTIALS:
        content = files.get(f"{_SECRETS}/{environment.get(variable)}", b"")
        yield from escape_warnings(f"the file of {variable}", _text(content))


def _bitnami_stores(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    is_pem = environment.get("KAFKA_TLS_TYPE", "").upper() == "PEM"
    needed = _PEM[:2] if is_pem else _STORES[:1]
    folder = next((each for each in _CERTIFICATES if all(f"{each}/{name}" in files for name in needed)), None)
    if folder is None:
        # The checks of a node say what is missing.
        return
    if is_pem:
        yield "ssl.keystore.key", _text(files[f"{folder}/{_PEM[0]}"])
        yield "ssl.keystore.certificate.chain", _text(files[f"{folder}/{_PEM[1]}"])
    else:
        yield "ssl.keystore.location", f"{folder}/{_STORES[0]}"
    trusted = f"{folder}/{_PEM[2] if is_pem else _STORES[1]}"
    yield "ssl.truststore.location", environment.get("KAFKA_TLS_TRUSTSTORE_FILE") or trusted
    password = environment.get("KAFKA_CERTIFICATE_PASSWORD")
    if password:
        for key in ("ssl.key.password", *(() if is_pem else ("ssl.keystore.password", "ssl.truststore.password"))):
            yield key, parse_value(password, "KAFKA_CERTIFICATE_PASSWORD")
    if not environment.get("KAFKA_TLS_CLIENT_AUTH"):
        yield "ssl.client.auth", "required"


def _client_auth(environment: Mapping[str, str], protocols: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    if environment.get("KAFKA_TLS_CLIENT_AUTH"):
        yield "ssl.client.auth", environment["KAFKA_TLS_CLIENT_AUTH"]
    for name in protocols:
        wanted = environment.get(f"KAFKA_TLS_{name.upper()}_CLIENT_AUTH")
        if wanted:
            yield f"listener.name.{name.lower()}.ssl.client.auth", wanted


# Users.


def _users(environment: Mapping[str, str], given: Mapping[str, str], logins: Sequence[str]) -> dict[str, str]:
    """Name -> password."""
    names, passwords = (_words(environment.get(f"KAFKA_CLIENT_{what}", "")) for what in ("USERS", "PASSWORDS"))
    if len(names) != len(passwords):
        raise ConfigError(
            f"KAFKA_CLIENT_USERS has {len(names)} names and KAFKA_CLIENT_PASSWORDS {len(passwords)} passwords: write "
            "one for each"
        )
    if names and not logins:
        raise ConfigError(
            "KAFKA_CLIENT_USERS names users, but no listener asks who somebody is: in listener.security.protocol.map "
            "write SASL_SSL or SASL_PLAINTEXT for one of them, or remove the variable"
        )
    users = dict(zip(names, passwords, strict=True))
    own = _node_login(environment, "KAFKA_INTER_BROKER", "user")
    by_protocol = given.get("security.inter.broker.protocol", "").startswith("SASL_")
    if own and (by_protocol or given.get("inter.broker.listener.name", "INTERNAL").lower() in logins):
        # Programs may log in as this user as well.
        users[own["username"]] = own["password"]
    return users


def _node_login(environment: Mapping[str, str], prefix: str, default_user: str) -> dict[str, str]:
    """The options of a login module for Bitnami's PREFIX_USER and PREFIX_PASSWORD; empty without a password."""
    password = environment.get(f"{prefix}_PASSWORD")
    return {"username": environment.get(f"{prefix}_USER") or default_user, "password": password} if password else {}


def _controller_logins(
    own: Mapping[str, str], given: Mapping[str, str], logins: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """The keys with which nodes log in to controllers."""
    mechanism = given.get("sasl.mechanism.controller.protocol", PLAIN)
    for name in logins:
        yield "sasl.mechanism.controller.protocol", mechanism
        if mechanism in _MODULES and _jaas_key(name, mechanism) not in given:
            yield _jaas_key(name, mechanism), render(LoginModule(_MODULES[mechanism], "required", own))


def _logins(
    users: Mapping[str, str], own: Mapping[str, str], given: Mapping[str, str], logins: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """The keys that let `users` log in by each mechanism with passwords, and this broker with the options `own`."""
    if not users:
        return
    mechanisms = given.get("sasl.enabled.mechanisms")
    if mechanisms is None:
        mechanisms = ",".join(name for name in MECHANISMS if name != OAUTHBEARER)
        yield "sasl.enabled.mechanisms", mechanisms
    enabled = {
        name: _words(given.get(f"listener.name.{name}.sasl.enabled.mechanisms", mechanisms).upper()) for name in logins
    }
    options = {PLAIN: {**own, **{f"user_{name}": users[name] for name in users}}}
    options |= {mechanism: dict(own) for mechanism in MECHANISMS if own and mechanism.startswith("SCRAM-")}
    for name in logins:
        for mechanism in options:
            if mechanism in enabled[name] and _jaas_key(name, mechanism) not in given:
                yield (
                    _jaas_key(name, mechanism),
                    render(LoginModule(_MODULES[mechanism], "required", options[mechanism])),
                )
    salted = sorted({each for names in enabled.values() for each in names if each.startswith("SCRAM-")})
    if salted and "blumfeld.first.users" not in given:
        first = [f"{each}=[name={name},password={users[name]}]" for each in salted for name in users]
        yield "blumfeld.first.users", ";".join(first)


def _of_jaas_file(
    environment: Mapping[str, str], given: Mapping[str, str], logins: Sequence[str], files: Mapping[str, bytes]
) -> Iterator[tuple[str, str]]:
    """The login modules in the file that KAFKA_OPTS names."""
    path = _users_file(environment)
    if not path or not logins:
        return
    if path not in files:
        raise ConfigError(f"KAFKA_OPTS names {path}, a file with users that is not there")
    try:
        sections = parse_file(_text(files[path]))
    except JaasError as error:
        raise ConfigError(f"{path}, which KAFKA_OPTS names, {error}") from None
    for name in logins:
        modules = sections.get(f"{name}.KafkaServer", sections.get("KafkaServer"))
        if modules is None:
            raise ConfigError(f"{path}, which KAFKA_OPTS names, has no section KafkaServer with the users")
        for mechanism, class_name in _MODULES.items():
            found = [module for module in modules if module.name == class_name]
            if found and _jaas_key(name, mechanism) not in given:
                yield _jaas_key(name, mechanism), render(found[0])


def _users_file(environment: Mapping[str, str]) -> str:
    found = _JAAS.search(environment.get("KAFKA_OPTS", ""))
    return "" if found is None else found[1]


def _jaas_key(listener: str, mechanism: str) -> str:
    return f"listener.name.{listener}.{mechanism.lower()}.sasl.jaas.config"


def _words(text: str) -> list[str]:
    return re.split(r"[,;\s]+", text.strip(" ,;\n")) if text.strip(" ,;\n") else []


def _text(content: bytes) -> str:
    """What a shell makes of it, which leaves out line ends at its end."""
    return content.decode("utf-8", "replace").rstrip("\r\n")
