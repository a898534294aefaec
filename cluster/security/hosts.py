"""Parse the host of an ACL: a single address, a range of addresses, or the wildcard. No I/O.

A range is written as 10.0.0.0/8 or 2001:db8::/32. Addresses are normalized: ::1 equals 0:0:0:0:0:0:0:1, and an
IPv4-mapped IPv6 address equals its IPv4 address. Source: KIP-1276 (ranges).
"""

from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from cluster.security.acls import WILDCARD

Address = IPv4Address | IPv6Address
Range = IPv4Network | IPv6Network


def client_host(address: str) -> str:
    """Return a client's address without the prefix that a dual-stack socket adds to IPv4 addresses."""
    return address.removeprefix("::ffff:") if "." in address else address


def address_of(host: str) -> Address | None:
    """Parse `host` as an IP address. Return None if it is not one."""
    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address


def range_of(host: str) -> Range | None:
    """Parse `host` as a CIDR range. Return None if it is not one."""
    _, slash, length = host.partition("/")
    # Require a prefix length: `ip_network` would also accept a netmask.
    if not (slash and length.isdecimal()):
        return None
    try:
        return ip_network(host, strict=False)
    except ValueError:
        return None


def range_error(host: str) -> str:
    """Return an error message if `host` contains a slash but is not a valid range, otherwise an empty string."""
    if "/" in host and range_of(host) is None:
        return f"host {host!r} is not a valid address range: use the form 10.0.0.0/8 or 2001:db8::/32"
    return ""


def host_error(host: str) -> str:
    """Return an error message if `host` can never match an address, otherwise an empty string."""
    if host == WILDCARD or address_of(host) is not None or range_of(host) is not None:
        return ""
    return range_error(host) or f"host {host!r} is not an IP address, and host names are not resolved"
