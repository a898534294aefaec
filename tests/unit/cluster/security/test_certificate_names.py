"""The name of a client in its certificate, and the name of a user that rules make of it, as in Kafka.

What is expected here was written by Java's X500Principal and Kafka's SslPrincipalMapper.
"""

import pytest
from cryptography import x509
from cryptography.x509.oid import NameOID
from hypothesis import given
from hypothesis import strategies as st

from cluster.security.distinguished_names import distinguished_name
from cluster.security.principal_rules import PrincipalRules, RuleError

COMMON, UNIT, MAIL = NameOID.COMMON_NAME, NameOID.ORGANIZATIONAL_UNIT_NAME, NameOID.EMAIL_ADDRESS


def written(*parts: tuple[x509.ObjectIdentifier, str]) -> str:
    return distinguished_name(x509.Name([x509.NameAttribute(*part) for part in parts]).public_bytes())


@pytest.mark.parametrize(
    ("parts", "text"),
    [
        ([(NameOID.COUNTRY_NAME, "DE"), (UNIT, "apps"), (COMMON, "alice")], "CN=alice,OU=apps,C=DE"),
        ([(COMMON, ' a,b=c"d ')], 'CN=\\ a\\,b\\=c\\"d\\ '),
        ([(COMMON, "line\nbreak\0é")], "CN=line\nbreak\\00é"),
        ([(MAIL, "a@b"), (COMMON, "x")], "CN=x,1.2.840.113549.1.9.1=#1603614062"),
    ],
)
def test_a_name_is_written_as_java_writes_it(parts: list[tuple[x509.ObjectIdentifier, str]], text: str) -> None:
    assert written(*parts) == text


def test_parts_that_belong_together_stay_together() -> None:
    both = x509.RelativeDistinguishedName([x509.NameAttribute(COMMON, "a"), x509.NameAttribute(UNIT, "b")])
    assert distinguished_name(x509.Name([both]).public_bytes()) == "CN=a+OU=b"


@given(st.binary())
def test_what_is_no_name_is_refused(data: bytes) -> None:
    try:
        distinguished_name(data)
    except ValueError:
        pass


ALICE = "CN=Alice,OU=ServiceUsers,O=Org,L=B,ST=S,C=DE"


@pytest.mark.parametrize(
    ("rules", "name", "user"),
    [
        ("DEFAULT", ALICE, ALICE),
        ("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", ALICE, "Alice"),
        ("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", "CN=bob", None),
        ("RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L, DEFAULT", ALICE, "alice@serviceusers"),
        ("RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L, DEFAULT", "CN=Bob", "CN=Bob"),
        ("RULE:^.*CN=([a-zA-Z0-9.]*).*$/$1/U", "OU=x,CN=Carol.1", "CAROL.1"),
        ("RULE:^CN=(.)(.*)$/$12-$3-\\$1/", "CN=bob", "b2-$3-$1"),
        ("RULE:^(CN=.*)$/a\\/b$1/", "CN=x", "a/bCN=x"),
        ("RULE:^CN=(?<user>.*?)(?<!x),.*$/${user}/", "CN=bob,O=a", "bob"),
        ("RULE:^CN=(.*)\\Q.[a]\\E$/$1/", "CN=bob.[a]", "bob"),
        ("", "CN=x", None),
        ("RULE:^CN=(\\w+)$/$1/", "CN=Müller", None),
        ("RULE:(?i)^cn=(kim)$/$1/L", "CN=\N{KELVIN SIGN}im", None),
        ("RULE:^CN=([a\\[]+)\\[[^]]$/$1/", "CN=a[[b", "a["),
    ],
)
def test_the_first_rule_that_fits_names_the_user(rules: str, name: str, user: str | None) -> None:
    assert PrincipalRules(rules).name(name) == user


@pytest.mark.parametrize(
    "rules",
    ["foo", "RULE:a/b", "DEFAULT foo", "RULE:x/y/LL", "RULE:[/x/", "RULE:(.*)/$x/", "RULE:.*/$1/", "RULE:[a&&b]/x/",
     "RULE:\\p{Alpha}/x/", "RULE:[a-c[x-z]]/x/", "RULE:(?<a>.*)/${b}/"],
)  # fmt: skip
def test_rules_that_cannot_be_meant_are_refused(rules: str) -> None:
    with pytest.raises(RuleError):
        PrincipalRules(rules)
