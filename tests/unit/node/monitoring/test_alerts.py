"""Every alerting rule fires for its own fault and for no other, as Prometheus evaluates it."""

import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

RULES = Path(__file__).parents[4] / "deploy" / "monitoring" / "alerts.yml"
CONTROLLER, REPLICAS = "kafka_controller_kafkacontroller_", "kafka_server_replicamanager_"
#: For each alert: a metric, its healthy value, and its samples during the fault, one a minute.
NODE_FAULTS = {
    "NodeDown": ("up", 1, "0x20"),
    "RoleDown": ("blumfeld_role_up", 1, "0x20"),
    "NoActiveController": (f"{CONTROLLER}activecontrollercount", 1, "_x20"),
    "BrokerFenced": (f"{CONTROLLER}fencedbrokercount", 0, "1x20"),
    "OfflinePartitions": (f"{CONTROLLER}offlinepartitionscount", 0, "1x20"),
    "UnderMinIsr": (f"{REPLICAS}underminisrpartitioncount", 0, "1x20"),
    "UnderReplicated": (f"{REPLICAS}underreplicatedpartitions", 0, "1x20"),
    "OfflineReplicas": (f"{REPLICAS}offlinereplicacount", 0, "1x20"),
    "IsolatedBroker": ("blumfeld_isolated_partitions", 0, "1x20"),
    "DamagedRecords": ("blumfeld_damaged_ranges", 0, "1x20"),
    "LostRecords": ("blumfeld_lost_ranges", 0, "1x20"),
    "LogDirectoryOffline": ("kafka_log_logmanager_offlinelogdirectorycount", 0, "1x20"),
    "CertificateExpires": ("blumfeld_certificate_expiry_timestamp_seconds", 15 * 86400, f"{14 * 86400}x20"),
    "DiskFull": ("blumfeld_disk_full", 0, "1x20"),
    "DiskHung": ("blumfeld_disk_hung", 0, "1x20"),
    "InvariantViolated": ("blumfeld_invariant_violations_total", 0, "1x20"),
    "UncleanElection": ("kafka_controller_controllerstats_uncleanleaderelections_total", 3, "3x15 4x4"),
    "DiskAlmostFull": ("blumfeld_disk_used_bytes", 39, "40x20"),
    "StoreOutdated": ("blumfeld_store_outdated", 0, "1x20"),
    "StoreUnusable": ("blumfeld_store_unusable", 0, "1x20"),
    "TieringProblem": ("blumfeld_tiered_problem_partitions", 0, "1x20"),
    "UploadBacklog": ("blumfeld_tiered_due_bytes", 0.5, "2x20"),
}
CLUSTER_FAULTS = {
    "ConsumerLag": ("kafka_consumergroup_lag_sum", 1000, "1001x20"),
    "ShareGroupBacklog": ("blumfeld_share_group_waiting_records", 1000, "1001x20"),
    "ShareGroupGivesUp": ("blumfeld_share_group_given_up_records", 3, "3x15 4x4"),
    "ShareGroupLosesJobs": ("blumfeld_share_group_expired_records", 3, "3x15 4x4"),
    "LagUnknown": ("blumfeld_cluster_incomplete_brokers", 0, "_x20"),
}
WORKER_FAULTS = {
    "DeadLetters": ("blumfeld_worker_dead_records_total", 3, "3x15 4x4"),
    "WorkerTrouble": ("blumfeld_worker_healthy", 1, "0x20"),
}
FILLING_DISK = {
    "interval": "1m",
    "input_series": [
        {"series": f'blumfeld_{name}job="blumfeld",instance="one"}}', "values": f"{value}x20"}
        for name, value in {
            "disk_used_bytes{": 85,
            "disk_free_bytes{": 15,
            'unlimited_topic_size_bytes{topic="orders",': 1024,
            'unlimited_topic_size_bytes{topic="clicks",': 4096,
        }.items()
    ],
    "alert_rule_test": [
        {
            "eval_time": "20m",
            "alertname": "BlumfeldDiskAlmostFull",
            "exp_alerts": [
                {
                    "exp_labels": {"job": "blumfeld", "instance": "one", "severity": "warning"},
                    "exp_annotations": {
                        "summary": "The disk of one is 85% full. Its largest topics without a retention limit are "
                        "clicks (4kiB), orders (1kiB). Add space, or set a limit: blumfeld topic alter clicks --set "
                        "retention.ms=7d"
                    },
                }
            ],
        }
    ],
}


def scenario(fault, own_samples=None):
    """A test for promtool in which everything but `fault` is healthy."""
    series = {
        'blumfeld_disk_free_bytes{job="blumfeld"}': "10x20",
        'blumfeld_disk_used_bytes{job="blumfeld",instance="undo"}': "95x20",
        'blumfeld_disk_free_bytes{job="blumfeld",instance="undo"}': "5x20",
        'blumfeld_set_aside_bytes{job="blumfeld",instance="undo"}': "16x20",
        'blumfeld_cluster_offline_coordinators{job="blumfeld-cluster"}': "0x20",
    }
    for job, faults in (("blumfeld", NODE_FAULTS), ("blumfeld-cluster", CLUSTER_FAULTS), ("billing", WORKER_FAULTS)):
        for name, (metric, healthy, samples) in faults.items():
            series[f'{metric}{{job="{job}"}}'] = (own_samples or samples) if name == fault else f"{healthy}x20"
    firing = [{"labels": f'{{alertname="Blumfeld{fault}"}}', "value": 1}] if fault else []
    query = 'count by (alertname) (ALERTS{alertstate="firing"})'
    return {
        "interval": "1m",
        "input_series": [{"series": name, "values": samples} for name, samples in series.items()],
        "promql_expr_test": [{"expr": query, "eval_time": "20m", "exp_samples": firing}],
    }


@pytest.mark.long
@pytest.mark.skipif(not shutil.which("promtool"), reason="Prometheus is not installed: apt-get install prometheus")
def test_each_alert_fires_for_its_fault_alone(tmp_path):
    faults = [*NODE_FAULTS, *CLUSTER_FAULTS, *WORKER_FAULTS]
    [group] = yaml.safe_load(RULES.read_text())["groups"]
    assert {rule["alert"] for rule in group["rules"]} == {f"Blumfeld{name}" for name in faults}
    tests = tmp_path / "tests.yml"
    of_new_worker = scenario("DeadLetters", "_x15 10x5")
    scenarios = [*map(scenario, [None, *faults]), of_new_worker, FILLING_DISK]
    tests.write_text(yaml.safe_dump({"rule_files": [str(RULES)], "tests": scenarios}))
    done = subprocess.run(["promtool", "test", "rules", tests], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
