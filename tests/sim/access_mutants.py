"""The mutants of ACLs and quotas, which `mutants.py` lists."""

from broker.api.guards.access import AccessControl
from broker.quotas import client_quotas
from broker.quotas.client_quotas import ClientQuotas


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


def open_connections_keep_their_quotas(patch):
    patch.setattr(ClientQuotas, "follow", lambda self, limits: setattr(self, "limits", limits))


def the_least_specific_quota_applies(patch):
    candidates = client_quotas._candidates
    patch.setattr(client_quotas, "_candidates", lambda *client: reversed(list(candidates(*client))))
