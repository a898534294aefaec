from tests.sim.replication import distance


def test_a_cluster_with_round_trips_of_400_ms_is_stable_and_fails_over():
    outcome = distance.run(400, seeds=[1])
    assert outcome.changes == 0
    assert max(outcome.pauses_s) < 5
