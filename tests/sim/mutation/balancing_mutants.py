"""The changes of the mutants of automatic balancing and of unclean elections. `mutants.py` lists them."""

from dataclasses import replace

from broker.replication import leaderless
from controller import elections
from controller.balancing import automatic_moves, move_policy, replica_balancer
from controller.balancing.move_policy import BrokerTimes


def brokers_are_replaced_as_soon_as_they_stop(patch):
    situation = BrokerTimes.situation
    patch.setattr(
        BrokerTimes,
        "situation",
        lambda self, image, settings, now_ms: situation(self, image, replace(settings, replace_after_ms=0), now_ms),
    )


def balancing_ignores_the_list_of_drained_brokers(patch):
    for module in (automatic_moves, move_policy):
        patch.setattr(module, "DRAINED_BROKERS", "another.key")


def running_moves_do_not_count_toward_the_limit(patch):
    for module in (automatic_moves, move_policy):
        patch.setattr(module, "is_copying", lambda _: False)


def an_automatic_move_drops_an_in_sync_replica_while_another_is_missing(patch):
    patch.setattr(elections, "needs_leaving_replica", lambda *_: False)


def only_the_first_active_controller_balances(patch):
    next_step = replica_balancer.next_step
    terms = []

    def step(image, situation):
        terms.append(image.controller_epoch)
        return next_step(image, situation) if terms[-1] == terms[0] else None

    patch.setattr(replica_balancer, "next_step", step)


def an_unclean_election_takes_the_first_live_replica(patch):
    patch.setattr(elections, "most_complete", lambda ends: next(iter(ends)))


def brokers_report_their_logs_without_the_last_epoch(patch):
    log_end = leaderless._log_end
    patch.setattr(leaderless, "_log_end", lambda *replica: replace(log_end(*replica), last_epoch=0))
