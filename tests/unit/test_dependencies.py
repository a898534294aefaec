"""Installing Blumfeld into an application's environment replaces none of that application's imports."""

import tomllib
from importlib.metadata import distribution, packages_distributions
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

#: The top-level names that differ from their distribution's. Before you add one, check which other distributions
#: install it: `jsonpath`, for one, belongs to three. `google` is a namespace, which is made to be shared.
OTHER_NAMES = {"_cffi_backend", "_yaml", "attr", "google", "grpc", "jwt", "markdown_it", "rpds", "yaml"}


def required_by(texts):
    for requirement in map(Requirement, texts):
        if requirement.marker is None or requirement.marker.evaluate({"extra": ""}):
            yield canonicalize_name(requirement.name)
            yield from required_by(distribution(requirement.name).requires or ())


@pytest.mark.long
def test_the_dependencies_install_only_their_own_names_and_the_listed_ones():
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
    required = set(required_by(project["dependencies"]))
    names = {name for name, owners in packages_distributions().items() if required & {*map(canonicalize_name, owners)}}
    assert "click" in names
    assert {name for name in names if canonicalize_name(name) not in required} <= OTHER_NAMES
