"""Copies ACLs and quotas. It removes only those that this run saw vanish, as the destination may have its own."""

from collections.abc import Collection, Mapping

from client.backup.calls import BackupAdmin
from client.backup.restore import raise_first, sliced
from client.mirror.errors import MirrorError
from client.mirror.options import MirrorOptions
from client.wording import count
from cluster.errors import ErrorCode, KafkaError
from cluster.metadata.image import MetadataImage
from cluster.security.acls import Acl, AclFilter
from cluster.security.quotas import QuotaEntity


class AccessCopy:
    """All methods raise MirrorError and KafkaError."""

    def __init__(self, destination: BackupAdmin, options: MirrorOptions) -> None:
        self._destination = destination
        self._options = options
        #: What this run last copied.
        self._acls: frozenset[Acl] = frozenset()
        self._quotas: Mapping[QuotaEntity, Mapping[str, float]] = {}

    async def check(self, source: MetadataImage) -> None:
        if self._options.skip_acls or not source.acls:
            return
        try:
            await self._destination.describe_acls()
        except KafkaError as error:
            if error.code is not ErrorCode.SECURITY_DISABLED:
                raise
            raise MirrorError(
                f"the source has {count(len(source.acls), 'ACL')}, but the destination has no authorizer, so "
                "everyone could read the copies -> set authorizer.class.name, or accept that with --skip-acls"
            ) from None

    async def update(self, source: MetadataImage, omitted: Collection[str]) -> None:
        """`omitted` is that of `ForeignMetadata`. What the source refuses to list has not vanished."""
        if not self._options.skip_acls and not any(each.startswith("ACLs") for each in omitted):
            await self._copy_acls(source)
        if not self._options.skip_quotas and not any(each.startswith("quotas") for each in omitted):
            await self._copy_quotas(source.client_quotas)

    async def _copy_acls(self, source: MetadataImage) -> None:
        acls = frozenset(source.acls)
        if acls - self._acls:
            await self.check(source)
        for some in sliced(sorted(acls - self._acls)):
            raise_first((await self._destination.create_acls(some)).values())
        for some in sliced(sorted(self._acls - acls)):
            results = await self._destination.delete_acls([_only(acl) for acl in some])
            raise_first(each for each in results.values() if isinstance(each, KafkaError))
        self._acls = acls

    async def _copy_quotas(self, quotas: Mapping[QuotaEntity, Mapping[str, float]]) -> None:
        for entity in {**self._quotas, **quotas}:
            before, now = self._quotas.get(entity, {}), quotas.get(entity, {})
            if before != now:
                names = {part.kind: None if part.is_default else part.name for part in entity.parts}
                await self._destination.alter_client_quotas(names, {key: now.get(key) for key in {**before, **now}})
        self._quotas = quotas


def _only(acl: Acl) -> AclFilter:
    return AclFilter(
        resource_type=acl.resource_type,
        resource_name=acl.resource_name,
        pattern_type=acl.pattern_type,
        principal=acl.principal,
        host=acl.host,
        operation=acl.operation,
        permission=acl.permission,
    )
