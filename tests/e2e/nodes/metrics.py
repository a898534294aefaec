"""Scrapes the metrics port of a node."""

from pathlib import Path
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

from prometheus_client.parser import text_string_to_metric_families

ROOT = Path(__file__).parents[3]
MONITORING = ROOT / "deploy" / "monitoring"


def get(port, path):
    """Return the status and the body; the status is None if the port is closed."""
    try:
        with build_opener(ProxyHandler({})).open(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
            return response.status, response.read().decode()
    except HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except OSError:
        return None, ""


def samples(ports, path):
    texts = [get(port, path)[1] for port in ports]
    return [sample for text in texts for family in text_string_to_metric_families(text) for sample in family.samples]


def total(found, name, **labels):
    return sum(sample.value for sample in found if sample.name == name and labels.items() <= sample.labels.items())
