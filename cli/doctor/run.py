"""Implements `doctor`. Imported only when it runs."""

import asyncio
import time
from dataclasses import asdict

from cli.doctor.addresses import bootstrap_finding, broker_findings
from cli.doctor.findings import Finding, Severity, format_findings
from cli.doctor.probe import Failure, Probe, Step, probe
from cli.doctor.resilience import health_findings
from cli.doctor.times import time_findings
from cli.failures import EXIT_UNHEALTHY, CommandFailed, format_error
from cli.options import Target
from cli.output import as_json
from cli.terminal import echo
from client.admin.admin import Admin
from client.admin.health import check_health, is_outage, try_describe_quorum
from client.config import ClientConfig, client_config
from client.network.metadata import ClusterDescription
from client.wording import count
from cluster.errors import KafkaError


async def doctor(target: Target, style: str) -> None:
    config = client_config(target.config())
    probes = await _probe_bootstrap_servers(config)
    reached = [(each, each.result) for each in probes if isinstance(each.result, ClusterDescription)]
    findings = [bootstrap_finding(each, reached[0][1].cluster_id if reached else None) for each in probes]
    if reached:
        first, rest = await _examine_cluster(target, config, *reached[0])
        findings = [*first, *findings, *rest]
    is_healthy = all(finding.severity is not Severity.PROBLEM for finding in findings)
    if style == "json":
        echo(as_json({"healthy": is_healthy, "findings": [asdict(finding) for finding in findings]}))
    else:
        echo(format_findings(findings))
    if not reached:
        raise CommandFailed("no broker could be reached")
    if not is_healthy:
        raise CommandFailed("the cluster has problems", EXIT_UNHEALTHY)


async def _probe_bootstrap_servers(config: ClientConfig) -> list[Probe]:
    """Stop at a failed login, because repeating it on every broker would look like password guessing."""
    probes = []
    for endpoint in dict.fromkeys(config.bootstrap_servers):
        probes.append(latest := await probe(endpoint, config))
        if isinstance(latest.result, Failure) and latest.result.step is Step.LOGIN:
            break
    return probes


async def _examine_cluster(
    target: Target, config: ClientConfig, bootstrap: Probe, cluster: ClusterDescription
) -> tuple[list[Finding], list[Finding]]:
    """Return the findings that explain all others, and the rest."""
    probes = await asyncio.gather(*(probe(broker.endpoint, config) for broker in cluster.brokers))
    findings = list(broker_findings(bootstrap, cluster, probes))
    try:
        async with Admin(target.config() | {"bootstrap.servers": str(bootstrap.endpoint)}) as admin:
            has_problem = any(finding.severity is Severity.PROBLEM for finding in findings)
            if has_problem and not is_outage(await try_describe_quorum(admin, target.timeout_ms // 3)):
                skipped = Finding(Severity.SKIPPED, "topics", "they are checked once every broker is reachable")
                return [], [*findings, skipped]
            health = await check_health(admin, target.timeout_ms)
            # Without the leaders and the coordinators, the search would only wait for its timeout.
            is_serving = not (health.has_no_controller or health.stops_writes or health.silent_brokers)
            hanging = await _hanging_transactions(admin, target.timeout_ms) if is_serving else []
    except KafkaError as error:
        return [], [*findings, Finding(Severity.PROBLEM, "cluster", format_error(error))]
    times = time_findings(health.log_dirs, time.time_ns() // 1_000_000)
    if health.has_no_controller:
        return list(health_findings(health)), [*broker_findings(bootstrap, cluster, probes, may_be_dead=True), *times]
    return [], [*findings, *times, *hanging, *health_findings(health)]


async def _hanging_transactions(admin: Admin, timeout_ms: int) -> list[Finding]:
    try:
        hanging = await admin.find_hanging_transactions(timeout_ms=timeout_ms)
    except KafkaError as error:
        return [Finding(Severity.SKIPPED, "transactions", f"not checked: {format_error(error)}")]
    if not hanging:
        return []
    topic, partition = hanging[0].partition
    text = (
        f"{count(len(hanging), 'transaction')} that no coordinator will end: read_committed consumers wait, "
        f"as at offset {hanging[0].producer.transaction_start} of {topic}/{partition}"
    )
    return [Finding(Severity.PROBLEM, "transactions", text, "see blumfeld transaction hanging")]
