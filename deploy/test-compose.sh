#!/usr/bin/env bash
# Runs the README's Docker commands word for word, on free ports.
# Runs three containers under load, kills and restarts one, and checks that no acknowledged record is lost. Then tests
# the lives of compose files (LIVES=all for more than a sample), files that were written for other Kafka images, and the
# Testcontainers modules that PYTEST_ADDOPTS selects. BLUMFELD_TEST_LEVEL=pre-merge ends after the first life.
#
# Uses this machine's Docker engine, or starts a private one. Uses the image python:3.11-slim, or builds a substitute
# if no registry is reachable. PYTHON is an interpreter with confluent-kafka (default .venv/bin/python).
# IMAGE_PYTHON is the interpreter for the substitute (default PYTHON), which must be built from source.
# BLUMFELD_COMPILE=1 tests the compiled build, which takes minutes to build.
set -euo pipefail
cd "$(dirname "$0")/.."
PYTHON=${PYTHON:-.venv/bin/python}
WORK=$(mktemp -d)
export COMPOSE_PROJECT_NAME=blumfeld-test COMPOSE_FILE=deploy/docker-compose.yml
export BLUMFELD_COMPILE=${BLUMFELD_COMPILE:-0}

. deploy/engine.sh

cleanup() {
  local code=$?
  trap - EXIT
  if [ "$code" != 0 ] && [ -n "${COMPOSE:-}" ]; then
    $COMPOSE logs --no-color --tail 20 || true
  fi
  if [ -n "${COMPOSE:-}" ] && [ -z "${IS_DOWN:-}" ]; then
    $COMPOSE down -v -t 0 --remove-orphans >"$WORK/down.log" 2>&1 || tail -n 5 "$WORK/down.log"
  fi
  engine_stop "$WORK"
  rm -rf "$WORK"
  [ "$code" = 0 ] && echo "passed after $SECONDS s" || echo "failed after $SECONDS s"
  exit "$code"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

engine_prepare "$WORK" "${IMAGE_PYTHON:-$PYTHON}"
compose_prepare "$WORK"
COMPOSE="docker compose"

read -r PORT_1 PORT_2 PORT_3 CONSOLE_PORT REGISTRY_PORT < <("$PYTHON" -c '
import itertools, socket
def is_free(port):
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True
# Neither the kernel nor another test hands out these ports while the image is built.
print(*itertools.islice(filter(is_free, range(18000, 19000)), 5))')
export PORT_1 PORT_2 PORT_3 CONSOLE_PORT REGISTRY_PORT
page=$(sed -n '/^cd deploy/,/^```/p' docs/deployment.md | sed '$d')
quietly "$WORK/page.log" env -u COMPOSE_FILE bash -eo pipefail -c "$page" </dev/null
"$PYTHON" -m tests.e2e.manual.shown_output docs/deployment.md "$WORK/page.log"
readme=$(sed -n '/^cd deploy/,/^```/p' README.md | sed '$d')
quietly "$WORK/readme.log" env -u COMPOSE_FILE bash -eo pipefail -c "$readme" </dev/null
grep -x hello "$WORK/readme.log"
echo "$SECONDS s  the README's commands have passed; the image has $(docker image inspect -f '{{.Size}}' blumfeld | awk '{ printf "%d MB", $1 / 1e6 }')"

quietly "$WORK/image.log" docker run --rm --network none --entrypoint python blumfeld -c '
import os, shutil, ssl, sys
from blumfeld.broker.network import connection
assert ssl.create_default_context().cert_store_stats()["x509_ca"], "the image trusts no certificate authority"
assert os.path.exists("/var/lib/dpkg/status"), "scanners find no list of packages"
assert not shutil.which("gcc"), "the compiler is in the image"
assert all(map(shutil.which, ("/bin/kafka-storage", "/etc/confluent/docker/ensure"))), "start scripts miss a path"
assert connection.__file__.endswith(".py" if sys.argv[1] == "0" else ".so"), connection.__file__' "$BLUMFELD_COMPILE"

# container SERVICE: print the id of a service's container. Docker starts much faster than Compose.
container() {
  docker ps -aq --filter "label=com.docker.compose.project=$COMPOSE_PROJECT_NAME" --filter "label=com.docker.compose.service=$1"
}

# Beside the cluster, one container runs another program through the image's entry point, and one without it.
cat >"$WORK/programs.yml" <<EOF
services:
  command: {image: blumfeld, command: sleep 600}
  entrypoint: {image: blumfeld, entrypoint: sleep 600}
EOF
quietly "$WORK/down.log" $COMPOSE down -v
COMPOSE_FILE+=:$WORK/programs.yml
quietly "$WORK/up.log" $COMPOSE up --detach --wait
echo "$SECONDS s  all containers are healthy"

# register: register a schema, which must get the id 1 every time.
register() {
  quietly "$WORK/registry.log" "$PYTHON" -c '
import sys
from tests.e2e.registry.registry_calls import call, record
response = call(f"http://127.0.0.1:{sys.argv[1]}/subjects/orders-value/versions", "POST", schema=record())
assert response == {"id": 1}, response' "$REGISTRY_PORT"
}
register

# The clients' messages about broken connections are shown only if the test fails.
"$PYTHON" -m deploy.failover "127.0.0.1:$PORT_1,127.0.0.1:$PORT_2,127.0.0.1:$PORT_3" "$(container node-2)" "$(container console)" \
  2>"$WORK/failover.log" || {
  tail -n 30 "$WORK/failover.log" >&2
  exit 1
}
register

mkdir -m 755 "$WORK/declared"
echo '"long"' >"$WORK/declared/bill.avsc"
echo '{topics: {bills: {replicas: 3}}, subjects: {bills-value: {schemas: bill.avsc}}}' >"$WORK/declared/blumfeld.yaml"
DECLARED=$WORK/declared quietly "$WORK/apply.log" $COMPOSE run --rm apply
grep "applied 2 steps" "$WORK/apply.log"
DECLARED=$WORK/declared quietly "$WORK/apply.log" $COMPOSE run --rm apply --check
quietly "$WORK/down.log" $COMPOSE down -v -t 0
IS_DOWN=1
echo "$SECONDS s  the failover and apply have passed"

# lives CHOICE: take compose files through restarts, new containers and edits.
lives() {
  "$PYTHON" -m deploy.lives "$1" $COMPOSE 2>"$WORK/lives.log" || {
    tail -n 120 "$WORK/lives.log" >&2
    exit 1
  }
}
lives one
echo "$SECONDS s  one life has passed"
if [ "${BLUMFELD_TEST_LEVEL:-}" = pre-merge ]; then
  exit
fi

git archive -o "$WORK/released.tar" "$("$PYTHON" -c 'from tests.releases import LAST_RELEASE; print(LAST_RELEASE)')"
quietly "$WORK/released.log" docker build -t blumfeld-released -f deploy/Dockerfile \
  --build-arg BASE --build-arg BLUMFELD_COMPILE=0 - <"$WORK/released.tar"
lives "${LIVES:-sample}"
echo "$SECONDS s  the lives that begin with the last release have passed"

"$PYTHON" -m deploy.others $COMPOSE 2>"$WORK/others.log" || {
  tail -n 60 "$WORK/others.log" >&2
  exit 1
}
echo "$SECONDS s  the compose files for other images have passed"

"$PYTHON" -m pytest tests/containers
