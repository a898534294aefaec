"""Implements `doctor`. Imported only when it runs."""

import asyncio
from dataclasses import asdict

from client.admin.admin import Admin
from client.admin.health import check_health
from client.cli.doctor.addresses import bootstrap_finding, broker_findings
from client.cli.doctor.findings import Finding, Severity, format_findings
from client.cli.doctor.probe import Failure, Probe, Step, probe
from client.cli.doctor.resilience import health_findings
from client.cli.failures import EXIT_UNHEALTHY, CommandFailed, format_error
from client.cli.options import Target
from client.cli.output import as_json
from client.cli.terminal import echo
from client.config import ClientConfig, client_config
from client.network.metadata import ClusterDescription
from cluster.errors import KafkaError


async def doctor(target: Target, style: str) -> None:
    config = client_config(target.config())
    probes = await _probe_bootstrap_servers(config)
    reached = [(each, each.result) for each in probes if isinstance(each.result, ClusterDescription)]
    findings = [bootstrap_finding(each, reached[0][1].cluster_id if reached else None) for each in probes]
    if reached:
        findings += await _examine_cluster(target, config, *reached[0])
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
) -> list[Finding]:
    probes = await asyncio.gather(*(probe(broker.endpoint, config) for broker in cluster.brokers))
    findings = list(broker_findings(bootstrap, cluster, probes))
    if any(finding.severity is Severity.PROBLEM for finding in findings):
        return [*findings, Finding(Severity.SKIPPED, "topics", "they are checked once every broker is reachable")]
    try:
        async with Admin(target.config() | {"bootstrap.servers": str(bootstrap.endpoint)}) as admin:
            return [*findings, *health_findings(await check_health(admin, target.timeout_ms))]
    except KafkaError as error:
        return [*findings, Finding(Severity.PROBLEM, "cluster", format_error(error))]
