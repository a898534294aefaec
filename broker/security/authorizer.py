"""Evaluates ACLs by the rules of Kafka's StandardAuthorizer.

An operation on a resource is allowed if a matching ACL allows it and none denies it. Super users and the cluster's
nodes may do everything, whatever is denied.

- An ACL matches a resource by its name, by a prefix of its name, or by the wildcard *.
- Read, Write, Delete and Alter imply Describe, and AlterConfigs implies DescribeConfigs. Denying one of them does not
  deny the implied operation.
- If no ACL at all matches a resource, `allow.everyone.if.no.acl.found` decides.

Results are cached for each principal and host, so the cost of a check does not grow with the number of ACLs. A new
`Authorizer` is created whenever the ACLs change. Source: KIP-11, KIP-290, KIP-679 (idempotent producers).
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from cluster.config.properties import BrokerProperties
from cluster.ids import Uuid
from cluster.security.acls import CLUSTER_NAME, WILDCARD, Acl, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.hosts import Address, Range, address_of, range_of
from cluster.security.principals import ALL_USERS, is_node

#: The cache limits: the number of subjects, and the number of results for all subjects together.
SUBJECTS_MAX: Final = 10_000
CACHED_RESULTS_MAX: Final = 100_000
#: Results for longer names are not cached. No topic has such a name.
_NAME_CHARS_MAX: Final = 249


#: A resource's type and name.
Resource = tuple[AclResourceType, str]
CLUSTER: Final[Resource] = (AclResourceType.CLUSTER, CLUSTER_NAME)


def bits_of(operations: Iterable[AclOperation]) -> int:
    """Return `operations` as a bit field, in the format of the protocol's authorized operations."""
    return sum(1 << operation for operation in operations)


ALL_OPERATIONS: Final = bits_of(AclOperation)
_ALL: Final = 1 << AclOperation.ALL
_DESCRIBE: Final = 1 << AclOperation.DESCRIBE
_DESCRIBE_CONFIGS: Final = 1 << AclOperation.DESCRIBE_CONFIGS
_IMPLY_DESCRIBE: Final = bits_of((AclOperation.READ, AclOperation.WRITE, AclOperation.DELETE, AclOperation.ALTER))
_IMPLY_DESCRIBE_CONFIGS: Final = 1 << AclOperation.ALTER_CONFIGS
#: ACLs are merged into one integer: the allowed operations in the low bits, the denied ones above them.
_DENIED_SHIFT: Final = 16
_MASK: Final = (1 << _DENIED_SHIFT) - 1
assert ALL_OPERATIONS <= _MASK


class AccessRules(NamedTuple):
    """The authorizer's settings from server.properties."""

    super_users: frozenset[str] = frozenset()
    #: Whether every operation is allowed on a resource that no ACL matches.
    allow_if_no_acl: bool = False


def access_rules(properties: BrokerProperties) -> AccessRules | None:
    """Return the authorizer's settings; None if no authorizer is configured."""
    if not properties.string("authorizer.class.name"):
        return None
    return AccessRules(frozenset(properties.list("super.users")), properties.boolean("allow.everyone.if.no.acl.found"))


class Authorizer:
    """Evaluates a fixed set of ACLs."""

    def __init__(self, acls: Collection[Acl], rules: AccessRules) -> None:
        self._acls = acls
        self._rules = rules
        self._by_principal: defaultdict[str, list[Acl]] = defaultdict(list)
        for acl in acls:
            self._by_principal[acl.principal].append(acl)
        self._hosts: dict[str, _AclsByHost] = {}
        self._all_entries: _AclIndex | None = None
        #: The cached subjects by principal and host. `subject` adds missing ones.
        self.subjects: Final[dict[tuple[str, str], Subject]] = {}
        self._cached_results = 0

    def subject(self, principal: str, host: str) -> "Subject":
        """Return the subject for `principal` connecting from `host`."""
        subject = self.subjects.get((principal, host))
        if subject is None:
            if len(self.subjects) >= SUBJECTS_MAX:
                self._clear_cache()
            subject = self.subjects[principal, host] = self._make_subject(principal, host)
        return subject

    def _make_subject(self, principal: str, host: str) -> "Subject":
        if is_node(principal) or principal in self._rules.super_users:
            return Subject(self, (), is_super_user=True)
        address = address_of(host)
        entries = [self._hosts_of(each).entries_for(host, address) for each in (principal, ALL_USERS)]
        return Subject(self, tuple(each for found in entries for each in found))

    def _hosts_of(self, principal: str) -> "_AclsByHost":
        """Return the ACLs that name exactly this principal."""
        acls = self._by_principal.get(principal)
        if acls is None:
            return _NO_ACLS
        if principal not in self._hosts:
            self._hosts[principal] = _AclsByHost(acls)
        return self._hosts[principal]

    # Methods for `Subject`.

    def is_allowed_by_default(self, resource: Resource) -> bool:
        """Return whether everyone may use the resource because no ACL matches it."""
        if not self._rules.allow_if_no_acl:
            return False
        if self._all_entries is None:
            self._all_entries = _AclIndex(self._acls)
        return not self._all_entries.matching_bits(*resource)

    def on_result_cached(self) -> None:
        """Count one more cached result, and clear the cache when it is full."""
        self._cached_results += 1
        if self._cached_results >= CACHED_RESULTS_MAX:
            self._clear_cache()

    def _clear_cache(self) -> None:
        for subject in self.subjects.values():
            subject.clear_cache()
        self.subjects.clear()
        self._cached_results = 0


class Subject:
    """The permissions of one principal at one address."""

    __slots__ = ("_allowed", "_allowed_on_any", "_authorizer", "_entries", "is_super_user", "readable", "writable")

    def __init__(
        self, authorizer: Authorizer, entries: Collection["_AclIndex"], *, is_super_user: bool = False
    ) -> None:
        self._authorizer = authorizer
        self._entries = entries
        self.is_super_user = is_super_user
        #: The cached bit field of allowed operations for each resource.
        self._allowed: dict[Resource, int] = {}
        self._allowed_on_any: dict[tuple[AclOperation, AclResourceType], bool] = {}
        #: The topics, by name or id, that are known to be readable and writable. Fetch and Produce check these sets
        #: first, because a call to `may` is too slow for them.
        self.readable: set[str | Uuid] = set()
        self.writable: set[str | Uuid] = set()

    def may(self, operation: AclOperation, resource: Resource) -> bool:
        allowed = self._allowed.get(resource)
        if allowed is None:
            allowed = self.operations(resource)
        return allowed >> operation & 1 == 1

    def operations(self, resource: Resource) -> int:
        """Return the allowed operations as a bit field, including those that do not apply to this resource type."""
        if self.is_super_user:
            return ALL_OPERATIONS
        allowed = self._allowed.get(resource)
        if allowed is None:
            allowed = self._evaluate(resource)
            if len(resource[1]) <= _NAME_CHARS_MAX:
                self._allowed[resource] = allowed
                self._authorizer.on_result_cached()
        return allowed

    def _evaluate(self, resource: Resource) -> int:
        merged = 0
        for entries in self._entries:
            merged |= entries.matching_bits(*resource)
        if not merged:
            return ALL_OPERATIONS if self._authorizer.is_allowed_by_default(resource) else 0
        allowed, denied = merged & _MASK, merged >> _DENIED_SHIFT
        if denied & _ALL:
            return 0
        if allowed & _ALL:
            allowed = ALL_OPERATIONS
        if allowed & _IMPLY_DESCRIBE:
            allowed |= _DESCRIBE
        if allowed & _IMPLY_DESCRIBE_CONFIGS:
            allowed |= _DESCRIBE_CONFIGS
        return allowed & ~denied

    def may_on_any_resource(self, operation: AclOperation, kind: AclResourceType) -> bool:
        """Return whether the ACLs allow the operation on any possible resource of this type.

        ACLs for other operations that imply this one do not count.
        """
        cached = self._allowed_on_any.get((operation, kind))
        if cached is None:
            cached = self._allowed_on_any[operation, kind] = self._evaluate_on_any(operation, kind)
        return cached

    def _evaluate_on_any(self, operation: AclOperation, kind: AclResourceType) -> bool:
        # Only wildcard ACLs match the empty name. Differs from Kafka, which checks a topic called "hardcode", so that
        # an ACL for the prefix "h" can change its result.
        if self.may(operation, (kind, "")):
            return True
        bits = 1 << operation | _ALL
        denied = bits << _DENIED_SHIFT
        if any(entries.matching_bits(kind, "") & denied for entries in self._entries):
            return False
        return any(
            not any(each.denies_all_of(kind, name, prefixed, denied) for each in self._entries)
            for entries in self._entries
            for name, prefixed, merged in entries.patterns(kind)
            if merged & bits
        )

    def cache_topic(self, topics: set[str | Uuid], topic: str | Uuid) -> None:
        """Add `topic` to `readable` or to `writable`."""
        topics.add(topic)
        self._authorizer.on_result_cached()

    def clear_cache(self) -> None:
        self._allowed.clear()
        self.readable.clear()
        self.writable.clear()


class _Patterns:
    """The merged ACLs of one resource type, by literal name and by prefix."""

    __slots__ = ("lengths", "literal", "prefixed")

    def __init__(self) -> None:
        self.literal: defaultdict[str, int] = defaultdict(int)
        self.prefixed: defaultdict[str, int] = defaultdict(int)
        #: The distinct lengths of the prefixes.
        self.lengths: set[int] = set()


class _AclIndex:
    """A set of ACLs, indexed by resource. Their principals and hosts are ignored."""

    __slots__ = ("_patterns",)

    def __init__(self, acls: Iterable[Acl]) -> None:
        self._patterns: dict[AclResourceType, _Patterns] = {}
        for acl in acls:
            patterns = self._patterns.get(acl.resource_type)
            if patterns is None:
                patterns = self._patterns[acl.resource_type] = _Patterns()
            merged = 1 << acl.operation
            if acl.permission is Permission.DENY:
                merged <<= _DENIED_SHIFT
            if acl.pattern_type is PatternType.PREFIXED:
                patterns.prefixed[acl.resource_name] |= merged
                patterns.lengths.add(len(acl.resource_name))
            else:
                patterns.literal[acl.resource_name] |= merged

    def matching_bits(self, kind: AclResourceType, name: str) -> int:
        """Return the merged bits of the ACLs that match a resource; 0 if no ACL matches."""
        patterns = self._patterns.get(kind)
        if patterns is None:
            return 0
        merged = patterns.literal.get(name, 0) | patterns.literal.get(WILDCARD, 0)
        for length in patterns.lengths:
            merged |= patterns.prefixed.get(name[:length], 0)
        return merged

    def patterns(self, kind: AclResourceType) -> Iterable[tuple[str, bool, int]]:
        """Yield (name, whether it is a prefix, merged bits) for each pattern."""
        patterns = self._patterns.get(kind)
        if patterns is not None:
            for name, merged in patterns.literal.items():
                yield name, False, merged
            for name, merged in patterns.prefixed.items():
                yield name, True, merged

    def denies_all_of(self, kind: AclResourceType, name: str, prefixed: bool, denied: int) -> bool:
        """Return whether an ACL with one of the bits `denied` covers every resource that the pattern matches."""
        patterns = self._patterns.get(kind)
        if patterns is None:
            return False
        if not prefixed and patterns.literal.get(name, 0) & denied:
            return True
        return any(
            patterns.prefixed.get(name[:length], 0) & denied for length in patterns.lengths if length <= len(name)
        )


class _AclsByHost:
    """The ACLs of one principal, indexed by host."""

    __slots__ = ("_any_host", "_by_address", "_by_range")

    def __init__(self, acls: Iterable[Acl]) -> None:
        by_host: defaultdict[str, list[Acl]] = defaultdict(list)
        for acl in acls:
            by_host[acl.host].append(acl)
        self._any_host = [_AclIndex(by_host.pop(WILDCARD))] if WILDCARD in by_host else []
        self._by_address: defaultdict[Address | str, list[_AclIndex]] = defaultdict(list)
        self._by_range: list[tuple[Range, _AclIndex]] = []
        for host, found in by_host.items():
            addresses = range_of(host)
            if addresses is None:
                self._by_address[address_of(host) or host].append(_AclIndex(found))
            else:
                self._by_range.append((addresses, _AclIndex(found)))

    def entries_for(self, host: str, address: Address | None) -> list[_AclIndex]:
        """Return the ACLs that apply to a client at `host`. `address` is the parsed host, if it is an IP address."""
        found = [*self._any_host, *self._by_address.get(address or host, ())]
        if address is not None:
            found += [entries for addresses, entries in self._by_range if address in addresses]
        return found


_NO_ACLS: Final = _AclsByHost(())
