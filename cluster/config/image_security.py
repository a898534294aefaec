"""Translate the security settings of the Apache, Confluent and Bitnami images into config keys. No I/O.

At startup, those images derive keys from variables and mounted files; this module derives the same keys. Every setting
that affects authentication or encryption there either has the same effect here or is rejected, so that a configured
password is never silently ignored. The images' well-known default passwords are not used. The caller passes in the
environment and the content of the files named by `files_to_read`.
"""

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field
from typing import Final

from cluster.config.escape_warnings import escape_warnings
from cluster.config.open_listeners import Demand
from cluster.config.properties import parse_value
from cluster.config.sasl import MECHANISMS, OAUTHBEARER, PLAIN
from cluster.config.text import decode_text
from cluster.config.values import ConfigError
from cluster.security.jaas import JaasError, LoginModule, parse_file, render
from cluster.structures.value_class import value_class

MOUNTED_CONF_DIR: Final = "KAFKA_MOUNTED_CONF_DIR"
#: Variables that this module handles and that do not map directly to config keys.
_HANDLED_VARIABLES: Final = re.compile(
    r"KAFKA_(?:CLIENT_(?:USERS|PASSWORDS|LISTENER_NAME)|INTER_BROKER_(?:USER|PASSWORD)|CONTROLLER_(?:USER|PASSWORD)"
    r"|CERTIFICATE_PASSWORD|TLS_.+|KRAFT_BOOTSTRAP_SCRAM_USERS)(?:_FILE)?"
    r"|KAFKA_SSL_(?:KEYSTORE_FILENAME|TRUSTSTORE_FILENAME|(?:KEY|KEYSTORE|TRUSTSTORE)_CREDENTIALS)"
)
#: Bitnami variables whose value can instead be read from the file named by the variable with the suffix _FILE.
_FILE_VARIABLES: Final = (
    "KAFKA_CLIENT_USERS",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CERTIFICATE_PASSWORD",
)
#: The directory in which the Apache and Confluent images look for stores and their password files.
_SECRETS: Final = "/etc/kafka/secrets"
_CREDENTIALS: Final = {
    "KAFKA_SSL_KEYSTORE_CREDENTIALS": "ssl.keystore.password",
    "KAFKA_SSL_KEY_CREDENTIALS": "ssl.key.password",
    "KAFKA_SSL_TRUSTSTORE_CREDENTIALS": "ssl.truststore.password",
}
#: The directories in which the Bitnami image looks for stores.
_CERTIFICATES: Final = ("/opt/bitnami/kafka/config/certs", "/bitnami/kafka/config/certs")
_STORES: Final = ("kafka.keystore.jks", "kafka.truststore.jks")
_PEM: Final = ("kafka.keystore.key", "kafka.keystore.pem", "kafka.truststore.pem")
_KEY_STORE_VARIABLES: Final = ("KAFKA_CFG_SSL_KEYSTORE_", "KAFKA_SSL_KEYSTORE_")
#: For each store, the keys that give its content. A store is either a file or text.
_STORE_KEYS: Final = (
    ("ssl.keystore.location", "ssl.keystore.key", "ssl.keystore.certificate.chain"),
    ("ssl.truststore.location", "ssl.truststore.certificates"),
)

#: The Java option that names a JAAS file.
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
    #: The derived config keys, some of which contain passwords.
    values: Mapping[str, str] = field(repr=False)
    #: Messages about variables that have no effect.
    notes: tuple[str, ...]


def is_security_variable(variable: str) -> bool:
    """Return whether this module handles `variable`, which then is not a config key."""
    return _HANDLED_VARIABLES.fullmatch(variable) is not None


def mounted_config_directory(environment: Mapping[str, str]) -> str:
    """Return where Bitnami's image expects a mounted server.properties, and the directory `certs`."""
    return posixpath.normpath(environment.get(MOUNTED_CONF_DIR, "").strip() or "/bitnami/kafka/config")


def files_to_read(environment: Mapping[str, str]) -> Sequence[str]:
    """Return the files that the caller must read, if they exist, and pass to `image_security`."""
    named = [environment.get(f"{name}_FILE", "") for name in _FILE_VARIABLES]
    named += [f"{_SECRETS}/{environment[name]}" for name in _CREDENTIALS if environment.get(name)]
    named += [
        f"{directory}/{name}" for directory in _certificate_directories(environment) for name in (*_STORES, *_PEM)
    ]
    return [name for name in (*named, _jaas_file(environment)) if name]


def security_demands(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[Demand]:
    """Yield the variables and files that ask for security, but become keys only for a secured listener."""
    # A JAAS file may also have only the login to ZooKeeper.
    if (path := _jaas_file(environment)) and (path not in files or b"KafkaServer" in files[path]):
        yield Demand("the JAAS file in KAFKA_OPTS", "SASL")
    for name, value in environment.items():
        if is_security_variable(name) and value.strip().lower() not in ("", "none"):
            if name.endswith(("KEYSTORE_FILENAME", "CLIENT_AUTH")):
                yield Demand(name, "SSL")
            elif name.startswith(("KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CONTROLLER_PASSWORD")):
                yield Demand(name, "SASL", "CONTROLLER" if "CONTROLLER" in name else "")
    yield from (Demand(each, "SSL") for each in files if each.endswith((_STORES[0], _PEM[0])))


def without_jaas_option(options: str) -> str:
    """Return the Java `options` without the JAAS file option, which is the only one that is supported."""
    return _JAAS.sub("", options).strip()


def image_security(
    environment: Mapping[str, str],
    settings: Mapping[str, str],
    protocols: Mapping[str, str],
    controller_protocols: Mapping[str, str],
    files: Mapping[str, bytes],
) -> ImageSecurity:
    """Return the security keys that add to or override the keys in `settings`.

    `protocols` maps the name of each client listener to its security protocol. `controller_protocols` does the same for
    the controller listener. Raises ConfigError.
    """
    environment = {**environment, **_from_files(environment, files)}
    settings = {key.lower(): value for key, value in settings.items()}
    sasl_listeners, controller_sasl_listeners = (
        [name.lower() for name, protocol in each.items() if protocol.startswith("SASL_")]
        for each in (protocols, controller_protocols)
    )
    values: dict[str, str] = {}
    if any(protocol.endswith("SSL") for protocol in (*protocols.values(), *controller_protocols.values())):
        values |= _stores(environment, files)
        # Bitnami's image applies its defaults unless a config file is mounted.
        has_key_store = any(key.startswith("ssl.keystore.") for key in settings)
        if not has_key_store or any(name.startswith(_KEY_STORE_VARIABLES) for name in environment):
            given = {*settings, *values}
            values |= {
                key: value
                for key, value in _bitnami_stores(environment, files)
                if given.isdisjoint(next((keys for keys in _STORE_KEYS if key in keys), (key,)))
            }
        for key, value in _client_auth(environment, {**protocols, **controller_protocols}):
            # Differs from Bitnami's image, where the key always wins: no key switches off a variable's `required`.
            if key not in settings or value.lower() == "required":
                values[key] = value
    broker_login = _node_login(environment, "KAFKA_INTER_BROKER", "user")
    values |= _sasl_keys(_users(environment, settings, sasl_listeners), broker_login, settings, sasl_listeners)
    if controller_login := _node_login(environment, "KAFKA_CONTROLLER", "controller_user"):
        values |= _controller_sasl_keys(controller_login, settings, controller_sasl_listeners)
    values |= _keys_from_jaas_file(
        environment, {**settings, **values}, [*sasl_listeners, *controller_sasl_listeners], files
    )
    return ImageSecurity(
        values, (*_notes(environment, sasl_listeners, controller_sasl_listeners), *_escapes(environment, files))
    )


def _notes(
    environment: Mapping[str, str], sasl_listeners: Sequence[str], controller_sasl_listeners: Sequence[str]
) -> Iterator[str]:
    if environment.get("KAFKA_INTER_BROKER_USER") and not sasl_listeners:
        yield "KAFKA_INTER_BROKER_USER has no effect: the inter-broker listener does not use SASL"
    if environment.get("KAFKA_CONTROLLER_USER") and not controller_sasl_listeners:
        yield "KAFKA_CONTROLLER_USER has no effect: the controller listener does not use SASL"
    if environment.get("KAFKA_CLIENT_LISTENER_NAME"):
        yield "KAFKA_CLIENT_LISTENER_NAME has no effect: only the Bitnami image's scripts use it"
    if _jaas_file(environment) and not sasl_listeners and not controller_sasl_listeners:
        yield "KAFKA_OPTS names a JAAS file, but no listener authenticates clients"


def _from_files(environment: Mapping[str, str], files: Mapping[str, bytes]) -> dict[str, str]:
    """Return the values of the variables that are set through a _FILE variable."""
    values = {}
    for name in _FILE_VARIABLES:
        path = environment.get(f"{name}_FILE")
        if path:
            if path not in files:
                raise ConfigError(f"{name}_FILE names {path}, which does not exist")
            values[name] = _text(files, path)
    return values


# Certificates.


def _stores(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    """Yield the store keys, following the conventions of the Apache and Confluent images."""
    for store in ("keystore", "truststore"):
        name = environment.get(f"KAFKA_SSL_{store.upper()}_FILENAME")
        if name:
            yield f"ssl.{store}.location", f"{_SECRETS}/{name}"
    for variable, key in _CREDENTIALS.items():
        if environment.get(variable):
            if (path := f"{_SECRETS}/{environment[variable]}") not in files:
                # Do not show the value: some users put the password itself in this variable.
                raise ConfigError(f"{variable} does not name a file in {_SECRETS}, where the password should be")
            yield key, parse_value(_text(files, path), variable)


def _escapes(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[str]:
    """Yield warnings about backslashes in store passwords, which the images copy into a properties file."""
    yield from escape_warnings("KAFKA_CERTIFICATE_PASSWORD", environment.get("KAFKA_CERTIFICATE_PASSWORD", ""))
    for variable in _CREDENTIALS:
        if (path := f"{_SECRETS}/{environment.get(variable)}") in files:
            yield from escape_warnings(f"the file of {variable}", _text(files, path))


def _certificate_directories(environment: Mapping[str, str]) -> Sequence[str]:
    return tuple(dict.fromkeys((*_CERTIFICATES, f"{mounted_config_directory(environment)}/certs")))


def _bitnami_stores(environment: Mapping[str, str], files: Mapping[str, bytes]) -> Iterator[tuple[str, str]]:
    is_pem = environment.get("KAFKA_TLS_TYPE", "").upper() == "PEM"
    needed = _PEM[:2] if is_pem else _STORES[:1]
    directories = _certificate_directories(environment)
    directory = next((each for each in directories if all(f"{each}/{name}" in files for name in needed)), None)
    if directory is None:
        # `node_config` reports the missing store later.
        return
    if is_pem:
        yield "ssl.keystore.key", _text(files, f"{directory}/{_PEM[0]}")
        yield "ssl.keystore.certificate.chain", _text(files, f"{directory}/{_PEM[1]}")
    else:
        yield "ssl.keystore.location", f"{directory}/{_STORES[0]}"
    trusted = f"{directory}/{_PEM[2] if is_pem else _STORES[1]}"
    if trust_store := environment.get("KAFKA_TLS_TRUSTSTORE_FILE") or (trusted if trusted in files else None):
        yield "ssl.truststore.location", trust_store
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
        client_auth = environment.get(f"KAFKA_TLS_{name.upper()}_CLIENT_AUTH")
        if client_auth:
            yield f"listener.name.{name.lower()}.ssl.client.auth", client_auth


# Users.


def _users(
    environment: Mapping[str, str], settings: Mapping[str, str], sasl_listeners: Sequence[str]
) -> dict[str, str]:
    """Return the password of each user, by name."""
    names, passwords = (_split_list(environment.get(f"KAFKA_CLIENT_{what}", "")) for what in ("USERS", "PASSWORDS"))
    if len(names) != len(passwords):
        raise ConfigError(
            f"KAFKA_CLIENT_USERS has {len(names)} names and KAFKA_CLIENT_PASSWORDS {len(passwords)} passwords: write "
            "one for each"
        )
    if names and not sasl_listeners:
        raise ConfigError(
            "KAFKA_CLIENT_USERS names users, but no listener authenticates clients: in listener.security.protocol.map "
            "write SASL_SSL or SASL_PLAINTEXT for one of them, or remove the variable"
        )
    users = dict(zip(names, passwords, strict=True))
    login = _node_login(environment, "KAFKA_INTER_BROKER", "user")
    by_protocol = settings.get("security.inter.broker.protocol", "").startswith("SASL_")
    if login and (by_protocol or settings.get("inter.broker.listener.name", "INTERNAL").lower() in sasl_listeners):
        # Clients may also authenticate as the inter-broker user.
        users[login["username"]] = login["password"]
    return users


def _node_login(environment: Mapping[str, str], prefix: str, default_user: str) -> dict[str, str]:
    """Return login module options from Bitnami's PREFIX_USER and PREFIX_PASSWORD, or none if there is no password."""
    password = environment.get(f"{prefix}_PASSWORD")
    return {"username": environment.get(f"{prefix}_USER") or default_user, "password": password} if password else {}


def _controller_sasl_keys(
    login: Mapping[str, str], settings: Mapping[str, str], sasl_listeners: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Yield the keys with which nodes authenticate to controllers."""
    mechanism = settings.get("sasl.mechanism.controller.protocol", PLAIN)
    for name in sasl_listeners:
        yield "sasl.mechanism.controller.protocol", mechanism
        if mechanism in _MODULES and _jaas_key(name, mechanism) not in settings:
            yield _jaas_key(name, mechanism), render(LoginModule(_MODULES[mechanism], "required", login))


def _sasl_keys(
    users: Mapping[str, str], login: Mapping[str, str], settings: Mapping[str, str], sasl_listeners: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Yield the keys that let `users` authenticate with PLAIN and SCRAM. `login` holds this broker's credentials."""
    if not users:
        return
    mechanisms = settings.get("sasl.enabled.mechanisms")
    if mechanisms is None:
        mechanisms = ",".join(name for name in MECHANISMS if name != OAUTHBEARER)
        yield "sasl.enabled.mechanisms", mechanisms
    enabled = {
        name: _split_list(settings.get(f"listener.name.{name}.sasl.enabled.mechanisms", mechanisms).upper())
        for name in sasl_listeners
    }
    options = {PLAIN: {**login, **{f"user_{name}": users[name] for name in users}}}
    options |= {mechanism: dict(login) for mechanism in MECHANISMS if login and mechanism.startswith("SCRAM-")}
    for name in sasl_listeners:
        for mechanism in options:
            if mechanism in enabled[name] and _jaas_key(name, mechanism) not in settings:
                yield (
                    _jaas_key(name, mechanism),
                    render(LoginModule(_MODULES[mechanism], "required", options[mechanism])),
                )
    scram_mechanisms = sorted({each for names in enabled.values() for each in names if each.startswith("SCRAM-")})
    if scram_mechanisms and "blumfeld.first.users" not in settings:
        first = [f"{each}=[name={name},password={users[name]}]" for each in scram_mechanisms for name in users]
        yield "blumfeld.first.users", ";".join(first)


def _keys_from_jaas_file(
    environment: Mapping[str, str],
    settings: Mapping[str, str],
    sasl_listeners: Sequence[str],
    files: Mapping[str, bytes],
) -> Iterator[tuple[str, str]]:
    """Yield `sasl.jaas.config` keys for the login modules in the JAAS file that KAFKA_OPTS names."""
    path = _jaas_file(environment)
    if not path or not sasl_listeners:
        return
    if path not in files:
        raise ConfigError(f"KAFKA_OPTS names {path}, but that JAAS file does not exist")
    try:
        sections = parse_file(_text(files, path))
    except JaasError as error:
        raise ConfigError(f"{path}, which KAFKA_OPTS names, {error}") from None
    for name in sasl_listeners:
        modules = sections.get(f"{name}.KafkaServer", sections.get("KafkaServer"))
        if modules is None:
            raise ConfigError(f"{path}, which KAFKA_OPTS names, has no KafkaServer section")
        for mechanism, class_name in _MODULES.items():
            found = [module for module in modules if module.name == class_name]
            if found and _jaas_key(name, mechanism) not in settings:
                yield _jaas_key(name, mechanism), render(found[0])


def _jaas_file(environment: Mapping[str, str]) -> str:
    found = _JAAS.search(environment.get("KAFKA_OPTS", ""))
    return "" if found is None else found[1]


def _jaas_key(listener: str, mechanism: str) -> str:
    return f"listener.name.{listener}.{mechanism.lower()}.sasl.jaas.config"


def _split_list(text: str) -> list[str]:
    return re.split(r"[,;\s]+", text.strip(" ,;\n")) if text.strip(" ,;\n") else []


def _text(files: Mapping[str, bytes], path: str) -> str:
    """Decode a file and strip trailing line breaks, as shell command substitution does."""
    return decode_text(files[path], path).rstrip("\r\n")
