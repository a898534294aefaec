"""The mutants of ACLs and quotas, which `mutants.py` lists."""

from contextlib import suppress

from broker.api.guards import records
from broker.api.guards.access import AccessControl
from broker.quotas import client_quotas
from broker.quotas.client_quotas import ClientQuotas
from broker.requests.responses import CloseConnection
from cluster.errors import ErrorCode
from cluster.wire.messages.produce import ProduceRequest, ProduceResponse


def cached_rights_outlive_their_acls(patch):
    follow = AccessControl.follow

    def keep_subjects(self, image):
        cached = dict(self.subjects)
        follow(self, image)
        self.subjects.update(cached)

    patch.setattr(AccessControl, "follow", keep_subjects)


def a_restarted_broker_ignores_the_acls_until_they_change(patch):
    follow = AccessControl.follow

    def skip_the_first(self, image):
        if not self.image.brokers:
            self.image = image
        follow(self, image)

    patch.setattr(AccessControl, "follow", skip_the_first)


def denied_records_are_stored(patch):
    authorize = records._produce_slow_path

    def store_anyway(access, handle, request, context):
        result = authorize(access, handle, request, context)
        code = isinstance(result, ProduceResponse) and result.responses[0].partition_responses[0].error_code
        if code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            with suppress(CloseConnection):
                handle(ProduceRequest(acks=0, timeout_ms=500, topic_data=request.topic_data), context)
        return result

    patch.setattr(records, "_produce_slow_path", store_anyway)


def open_connections_keep_their_quotas(patch):
    patch.setattr(ClientQuotas, "follow", lambda self, limits: setattr(self, "limits", limits))


def the_least_specific_quota_applies(patch):
    candidates = client_quotas._candidates
    patch.setattr(client_quotas, "_candidates", lambda *client: reversed(list(candidates(*client))))
