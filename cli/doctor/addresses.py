"""Turns the probes of bootstrap and advertised addresses into findings. No I/O."""

from collections.abc import Iterator, Sequence
from ipaddress import ip_address
from typing import Final

from cli.doctor.findings import Finding, Severity
from cli.doctor.probe import Failure, Probe, Step
from cli.output import join_ids
from client.network.metadata import Broker, ClusterDescription
from client.wording import count
from tools.reports.errors import GENERIC_ADVICE

_BOOTSTRAP_CURES: Final = {
    Step.RESOLVE: "check the spelling; the name of a container or service resolves only inside its own network",
    Step.CONNECT: "check that the broker is running, that this is the port of a listener, and that it is published",
}
_NOT_A_BROKER_CURE: Final = "check that this is a broker's listener for clients, and that the broker is not paused"


def bootstrap_finding(probe: Probe, cluster_id: str | None) -> Finding:
    """`cluster_id` is that of the first bootstrap address that works."""
    subject, result = f"bootstrap {probe.endpoint}", probe.result
    if isinstance(result, Failure):
        return Finding(Severity.PROBLEM, subject, result.text, _BOOTSTRAP_CURES.get(result.step) or _cure(result))
    if result.cluster_id != cluster_id:
        text = f"it belongs to cluster {result.cluster_id}, not {cluster_id}"
        return Finding(Severity.PROBLEM, subject, text, "list only the brokers of one cluster")
    return Finding(Severity.OK, subject, f"cluster {cluster_id} with {count(len(result.brokers), 'broker')}")


def broker_findings(
    bootstrap: Probe, cluster: ClusterDescription, probes: Sequence[Probe], *, may_be_dead: bool = False
) -> Iterator[Finding]:
    """`probes` has the probe of each broker that `bootstrap` reported in `cluster`.

    With `may_be_dead`, no controller is active that would remove a dead broker from `cluster`.
    """
    for broker, probe in zip(cluster.brokers, probes, strict=True):
        subject = f"broker {broker.node_id} advertises {broker.endpoint}"
        problem = _broker_problem(broker, probe, bootstrap, cluster)
        if problem is None:
            yield Finding(Severity.OK, subject, f"reachable at {', '.join(probe.addresses)}")
        elif may_be_dead and isinstance(probe.result, Failure) and probe.result.step in (Step.RESOLVE, Step.CONNECT):
            yield Finding(Severity.PROBLEM, subject, probe.result.text, f"start broker {broker.node_id}")
        else:
            yield Finding(Severity.PROBLEM, subject, *problem)


def _broker_problem(
    broker: Broker, probe: Probe, bootstrap: Probe, cluster: ClusterDescription
) -> tuple[str, str] | None:
    """Return the problem and its cure."""
    cure = (
        f"clients connect to the advertised address after the first request: set advertised.listeners of broker "
        f"{broker.node_id} to a host and port at which this machine reaches it"
    )
    sharing = [other.node_id for other in cluster.brokers if other.endpoint == broker.endpoint]
    if len(sharing) > 1:
        return f"brokers {join_ids(sharing)} advertise the same address, which can lead to only one of them", cure
    result = probe.result
    if isinstance(result, ClusterDescription):
        if result.cluster_id == cluster.cluster_id:
            return None
        return f"this address leads to another cluster, {result.cluster_id}", cure
    if _is_loopback(probe) and not _is_loopback(bootstrap):
        return f"this address means the client's own machine, not {bootstrap.endpoint.host}: {result.text}", cure
    return result.text, cure if result.step in (Step.RESOLVE, Step.CONNECT) else _cure(result)


def _cure(failure: Failure) -> str:
    return _NOT_A_BROKER_CURE if failure.advice in GENERIC_ADVICE else failure.advice


def _is_loopback(probe: Probe) -> bool:
    return any(ip_address(address).is_loopback for address in probe.addresses)
