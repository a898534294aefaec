#!/usr/bin/env bash
# Runs tests/helm/test_cluster.py: the chart and the image on a rootless kubelet. Needs root on Debian, and micromamba.
# IMAGE_PYTHON names the Python of the image, and PYTEST_ADDOPTS selects tests.
set -euo pipefail
cd "$(dirname "$0")/../.."
KUBERNETES=$PWD/build/kubernetes

make build/kubernetes/ready
IMAGE_PYTHON=$(command -v "${IMAGE_PYTHON:-.venv/bin/python}")
export PATH=$PWD/.venv/bin:$KUBERNETES/bin:$KUBERNETES/debian/usr/bin:$KUBERNETES/debian/usr/sbin:$PATH
tests/helm/build-images.sh "$KUBERNETES/images.tar" "$IMAGE_PYTHON"
HELM_TEST_IMAGES=$KUBERNETES/images.tar python -m tests.helm.namespaces build/helm-test \
  -rPs -o faulthandler_timeout=2700 tests/helm/test_cluster.py
