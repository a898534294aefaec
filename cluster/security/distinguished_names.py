"""Format a certificate's distinguished name as Java does, for example CN=alice,OU=apps,O=Example. No I/O.

Mapping rules and ACLs written for Kafka match this text, so the escaping must be identical. Source: RFC 2253, as
implemented by javax.security.auth.x500.X500Principal.getName().
"""

from typing import Final

from cluster.security.der import elements

_KEYWORDS: Final = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.1": "UID",
    "0.9.2342.19200300.100.1.25": "DC",
}
#: Tags of the ASN.1 string types: UTF8String, PrintableString, T61String, IA5String, GeneralString, UniversalString,
#: BMPString.
_TEXT: Final = frozenset({0x0C, 0x13, 0x14, 0x16, 0x1B, 0x1C, 0x1E})
_ESCAPED: Final = frozenset(',=+<>#;"\\')


def distinguished_name(subject: bytes) -> str:
    """Format a DER-encoded Name, most specific part first. Raises ValueError if `subject` is malformed."""
    [(_, _, names)] = elements(subject)
    parts = ["+".join(_attribute(each) for _, _, each in elements(rdn)) for _, _, rdn in elements(names)]
    return ",".join(reversed(parts))


def _attribute(pair: bytes) -> str:
    """Format one attribute as TYPE=value."""
    (_, _, kind), (tag, whole, content) = elements(pair)
    number = _object_identifier(kind)
    keyword = _KEYWORDS.get(number)
    if keyword is None or tag not in _TEXT:
        return f"{keyword or number}=#{whole.hex()}"
    return f"{keyword}={_escaped(content.decode('utf-8', 'replace'))}"


def _escaped(text: str) -> str:
    characters = ["\\" + letter if letter in _ESCAPED else "\\00" if letter == "\0" else letter for letter in text]
    # Escape leading and trailing whitespace.
    for order in (range(len(characters)), reversed(range(len(characters)))):
        for index in order:
            if characters[index] not in " \r":
                break
            characters[index] = "\\" + characters[index]
    return "".join(characters)


def _object_identifier(content: bytes) -> str:
    numbers: list[int] = []
    number = 0
    for byte in content:
        number = number << 7 | byte & 0x7F
        if byte < 0x80:
            numbers.append(number)
            number = 0
    if not numbers:
        raise ValueError("an attribute of the name has no type")
    first = min(numbers[0] // 40, 2)
    return ".".join(map(str, (first, numbers[0] - 40 * first, *numbers[1:])))
