#!/usr/bin/env bash
# build-images.sh ARCHIVE PYTHON
#
# Builds the image of this checkout, that of the last release, and a sandbox image for the kubelet, and saves them in
# ARCHIVE. Needs root, and dockerd and containerd on the PATH. The private engine has no bridge, changes no firewall rule,
# and pulls no image. If it cannot start, ARCHIVE.refused gets the reason, with which the tests are skipped.
# PYTHON is the interpreter for the base image, which must be built from source.
set -euo pipefail
ARCHIVE=$(realpath -m "$1")
cd "$(dirname "$0")/../.."
WORK=$(mktemp -d)
export DOCKER_HOST=unix://$WORK/docker.sock DOCKER_BUILDKIT=0

. deploy/engine.sh

containerd --address "$WORK/containerd.sock" --config <(
  printf 'version = 2\nroot = "%s"\nstate = "%s"\n' "$WORK/root" "$WORK/state"
  echo 'disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]'
) >"$WORK/containerd.log" 2>&1 &
CONTAINERD_PID=$!
echo "{\"deprecated-key-path\": \"$WORK/key.json\"}" >"$WORK/daemon.json"
dockerd --config-file "$WORK/daemon.json" --host "$DOCKER_HOST" --containerd "$WORK/containerd.sock" \
  --data-root "$WORK/data" --exec-root "$WORK/exec" --pidfile "$WORK/docker.pid" \
  --bridge none --iptables=false --ip-forward=false --ip-masq=false >"$WORK/dockerd.log" 2>&1 &
ENGINE_PID=$! ENGINE_FORWARD=
trap 'engine_stop "$WORK"; kill "$CONTAINERD_PID" 2>/dev/null || true; wait; rm -rf "$WORK"' EXIT
rm -f "$ARCHIVE" "$ARCHIVE.refused"
until docker info >/dev/null 2>&1; do
  if ! kill -0 "$ENGINE_PID" 2>/dev/null || [ "$SECONDS" -gt 120 ]; then
    echo "the Docker engine that builds the image does not start: $(tail -n 1 "$WORK/dockerd.log")" >"$ARCHIVE.refused"
    exit
  fi
  sleep 0.5
done

VERSION=$(sed -n 's/^appVersion: "\?\([^"]*\)"\?/\1/p' deploy/chart/Chart.yaml)
quietly "$WORK/base.log" deploy/base-image.sh "$SUBSTITUTE_BASE" "$2"
BUILD=(docker build --network host -f deploy/Dockerfile --build-arg BASE="$SUBSTITUTE_BASE" --build-arg BLUMFELD_COMPILE=0)
quietly "$WORK/build.log" "${BUILD[@]}" -t blumfeld:current -t "blumfeld:$VERSION" .
git archive "$("$2" -c 'from tests.releases import LAST_RELEASE; print(LAST_RELEASE)')" |
  quietly "$WORK/build.log" "${BUILD[@]}" -t blumfeld:released -
printf 'FROM %s\nENTRYPOINT ["sleep", "infinity"]\n' "$SUBSTITUTE_BASE" | quietly "$WORK/sandbox.log" docker build -t sandbox -
docker save -o "$ARCHIVE" blumfeld sandbox
chmod 644 "$ARCHIVE"
