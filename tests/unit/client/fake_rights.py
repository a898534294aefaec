"""Users, access control lists and quotas of a fake cluster."""

from collections.abc import Callable
from typing import Any

from cluster.errors import ErrorCode
from cluster.security.acls import Acl, AclFilter, AclOperation, AclResourceType, PatternType, Permission
from cluster.security.scram import ITERATIONS_MAX, ScramMechanism
from cluster.wire.messages import acls, quotas, scram
from cluster.wire.schema import Api, Response


class FakeRights:
    def __init__(self) -> None:
        self.has_authorizer = True
        self.acls: set[Acl] = set()
        #: (user, mechanism) -> (iterations, salt, salted password)
        self.users: dict[tuple[str, ScramMechanism], tuple[int, bytes, bytes]] = {}
        #: The quota values by entity. An entity is ((kind, name), ...).
        self.quotas: dict[tuple[tuple[str, str | None], ...], dict[str, float]] = {}
        self.handlers: dict[Api, Callable[[Any, Any], Response]] = {
            acls.CREATE_ACLS: self.create_acls,
            acls.DESCRIBE_ACLS: self.describe_acls,
            acls.DELETE_ACLS: self.delete_acls,
            scram.DESCRIBE_USER_SCRAM_CREDENTIALS: self.describe_users,
            scram.ALTER_USER_SCRAM_CREDENTIALS: self.alter_users,
            quotas.DESCRIBE_CLIENT_QUOTAS: self.describe_quotas,
            quotas.ALTER_CLIENT_QUOTAS: self.alter_quotas,
        }

    def create_acls(self, _: object, request: acls.CreateAclsRequest) -> acls.CreateAclsResponse:
        results = []
        for each in request.creations:
            if not self.has_authorizer:
                results.append(acls.AclCreationResult(error_code=ErrorCode.SECURITY_DISABLED))
            elif each.principal.partition(":")[0] != "User":
                results.append(acls.AclCreationResult(error_code=ErrorCode.INVALID_REQUEST, error_message="no user"))
            else:
                self.acls.add(
                    Acl(
                        resource_type=AclResourceType(each.resource_type),
                        resource_name=each.resource_name,
                        pattern_type=PatternType(each.resource_pattern_type),
                        principal=each.principal,
                        host=each.host,
                        operation=AclOperation(each.operation),
                        permission=Permission(each.permission_type),
                    )
                )
                results.append(acls.AclCreationResult())
        return acls.CreateAclsResponse(results=results)

    def describe_acls(self, _: object, request: acls.DescribeAclsRequest) -> acls.DescribeAclsResponse:
        if not self.has_authorizer:
            return acls.DescribeAclsResponse(error_code=ErrorCode.SECURITY_DISABLED)
        return acls.DescribeAclsResponse(
            resources=[
                acls.DescribeAclsResource(
                    resource_type=acl.resource_type,
                    resource_name=acl.resource_name,
                    pattern_type=acl.pattern_type,
                    acls=[
                        acls.AclDescription(
                            principal=acl.principal,
                            host=acl.host,
                            operation=acl.operation,
                            permission_type=acl.permission,
                        )
                    ],
                )
                for acl in self.acls
                if _filter(request).matches(acl)
            ]
        )

    def delete_acls(self, _: object, request: acls.DeleteAclsRequest) -> acls.DeleteAclsResponse:
        results = []
        for each in request.filters:
            found = {acl for acl in self.acls if _filter(each).matches(acl)}
            self.acls -= found
            matching = [
                acls.DeleteAclsMatchingAcl(
                    resource_type=acl.resource_type,
                    resource_name=acl.resource_name,
                    pattern_type=acl.pattern_type,
                    principal=acl.principal,
                    host=acl.host,
                    operation=acl.operation,
                    permission_type=acl.permission,
                )
                for acl in found
            ]
            results.append(acls.DeleteAclsFilterResult(matching_acls=matching))
        return acls.DeleteAclsResponse(filter_results=results)

    def describe_users(
        self, _: object, request: scram.DescribeUserScramCredentialsRequest
    ) -> scram.DescribeUserScramCredentialsResponse:
        results = []
        for name in [user.name for user in request.users or ()] or sorted({user for user, _ in self.users}):
            infos = [
                scram.CredentialInfo(mechanism=mechanism, iterations=kept[0])
                for (user, mechanism), kept in sorted(self.users.items())
                if user == name
            ]
            code = ErrorCode.NONE if infos else ErrorCode.RESOURCE_NOT_FOUND
            results.append(scram.DescribeUserScramCredentialsResult(user=name, error_code=code, credential_infos=infos))
        return scram.DescribeUserScramCredentialsResponse(results=results)

    def alter_users(
        self, _: object, request: scram.AlterUserScramCredentialsRequest
    ) -> scram.AlterUserScramCredentialsResponse:
        codes: dict[str, ErrorCode] = {}
        for each in (*request.deletions, *request.upsertions):
            key = (each.name, ScramMechanism(each.mechanism))
            if each.name in codes:
                codes[each.name] = ErrorCode.DUPLICATE_RESOURCE
            elif isinstance(each, scram.ScramCredentialDeletion):
                codes[each.name] = ErrorCode.NONE if self.users.pop(key, None) else ErrorCode.RESOURCE_NOT_FOUND
            elif each.iterations > ITERATIONS_MAX:
                codes[each.name] = ErrorCode.UNACCEPTABLE_CREDENTIAL
            else:
                codes[each.name] = ErrorCode.NONE
                self.users[key] = (each.iterations, bytes(each.salt), bytes(each.salted_password))
        return scram.AlterUserScramCredentialsResponse(
            results=[scram.AlterUserScramCredentialsResult(user=user, error_code=code) for user, code in codes.items()]
        )

    def describe_quotas(
        self, _: object, request: quotas.DescribeClientQuotasRequest
    ) -> quotas.DescribeClientQuotasResponse:
        entries = []
        for entity, limits in self.quotas.items():
            names = dict(entity)
            found = [
                each.entity_type in names and (each.match_type == 2 or names[each.entity_type] == each.match)
                for each in request.components
            ]
            if all(found) and (not request.strict or len(found) == len(names)):
                entries.append(
                    quotas.QuotaEntry(
                        entity=[quotas.QuotaEntity(entity_type=kind, entity_name=name) for kind, name in entity],
                        values=[quotas.QuotaValue(key=key, value=value) for key, value in limits.items()],
                    )
                )
        return quotas.DescribeClientQuotasResponse(entries=entries)

    def alter_quotas(self, _: object, request: quotas.AlterClientQuotasRequest) -> quotas.AlterClientQuotasResponse:
        responses = []
        for entry in request.entries:
            limits = {op.key: op.value for op in entry.ops if not op.remove}
            removed = {op.key for op in entry.ops if op.remove}
            code = ErrorCode.NONE if all(key.endswith(("_rate", "_percentage")) for key in limits) else 42
            if code == ErrorCode.NONE and not request.validate_only:
                entity = tuple(sorted((part.entity_type, part.entity_name) for part in entry.entity))
                kept = {**self.quotas.pop(entity, {}), **limits}
                if left := {key: value for key, value in kept.items() if key not in removed}:
                    self.quotas[entity] = left
            responses.append(quotas.AlteredQuotaEntry(error_code=code, entity=entry.entity))
        return quotas.AlterClientQuotasResponse(entries=responses)


def _filter(request: acls.DescribeAclsRequest | acls.DeleteAclsFilter) -> AclFilter:
    return AclFilter(
        resource_type=AclResourceType(request.resource_type_filter),
        resource_name=request.resource_name_filter,
        pattern_type=PatternType(request.pattern_type_filter),
        principal=request.principal_filter,
        host=request.host_filter,
        operation=AclOperation(request.operation),
        permission=Permission(request.permission_type),
    )
