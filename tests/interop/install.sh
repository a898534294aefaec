#!/usr/bin/env bash
# Installs the clients of other languages, Kafka's own tools, the hosts of Python programs and SeaweedFS into .tools/.
# Skips what is up to date. --all adds Platformatic, older releases of the clients, applications and grpcurl.
# Needs a JDK with Maven, Go, Node.js and micromamba; kcat comes from apt when root runs this.
# BLUMFELD_INTEROP_KAFKA=3.9.1 adds that version of Apache Kafka, which the tests then run as their nodes.
set -euo pipefail
cd "$(dirname "$0")"
SOURCES=$PWD
TOOLS=$(cd ../.. && pwd)/.tools
PIP=$TOOLS/../.venv/bin/pip
SEAWEEDFS=seaweedfs=4.18
NODE=nodejs=22.22
# Maven and javac end before the optimizing compiler pays off.
export JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 ${JAVA_TOOL_OPTIONS:-}"

# install NAME COMMAND NEEDED_PROGRAM INPUT...: run COMMAND unless it succeeded before with the same INPUT files.
# Returns 1 if the installation is impossible or fails.
install() {
  local name=$1 command=$2 needed=$3 stamp sum
  shift 3
  stamp=$TOOLS/$name.installed
  sum=$(cat "$@" | sha256sum)
  if [ -f "$stamp" ] && [ "$(cat "$stamp")" = "$sum" ]; then
    return
  fi
  if ! command -v "$needed" >/dev/null; then
    echo "$name is left out: $needed is not installed" >&2
    return 1
  fi
  echo "installing $name ..."
  if ("$command") >"$TOOLS/$name.log" 2>&1; then
    echo "$sum" >"$stamp"
  else
    echo "$name could not be installed; $TOOLS/$name.log ends with" >&2
    tail -n 15 "$TOOLS/$name.log" >&2
    return 1
  fi
}

java_client() {
  local folder=$TOOLS/kafka-4.3.1
  rm -rf "$folder" &&
    mvn -q -B -f "$SOURCES/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$folder" &&
    javac -d "$folder/classes" -cp "$folder/*" "$SOURCES"/java/*.java
}

kafka_release() {
  mvn -q -B -f "$SOURCES/java/pom.xml" dependency:copy-dependencies -P '!connectors' -Dkafka.version="$1" \
    -DoutputDirectory="$TOOLS/kafka-$1"
}

newest_kafka() { kafka_release 4.4.0; }

other_kafka() { kafka_release "$BLUMFELD_INTEROP_KAFKA"; }

# Kafka's only store for tiered topics is in a jar of its tests, which stays off the class path of the other tests.
kafka_store() {
  mvn -q -B -f "$SOURCES/java/pom.xml" dependency:copy -Dartifact=org.apache.kafka:kafka-storage:4.3.1:jar:test \
    -DoutputDirectory="$TOOLS/kafka-tiered"
}

# from_conda_forge FOLDER PACKAGE...
from_conda_forge() {
  rm -rf "${TOOLS:?}/$1" &&
    micromamba create --yes --quiet --prefix "$TOOLS/$1" --override-channels --channel conda-forge "${@:2}"
}

seaweedfs() { from_conda_forge seaweedfs "$SEAWEEDFS"; }

go_clients() {
  # The flags leave out inlining and debug information, which take a third of the time of the build.
  cd "$SOURCES/go" && GOGC=400 GOFLAGS="${GOFLAGS:-} $(cat flags)" go build -o "$TOOLS/go/" \
    ./franz ./sarama ./franzcaller ./franzmember ./franzschemas ./franzsecured ./franzshare ./saramacaller ./saramamember
}

js_client() {
  cp "$SOURCES/js/package.json" "$SOURCES/js/package-lock.json" "$TOOLS/js/" &&
    cd "$TOOLS/js" && npm ci --no-audit --no-fund
}

python_hosts() {
  rm -rf "$TOOLS/hosts" && "$PIP" install --target "$TOOLS/hosts" -r "$SOURCES/hosts/requirements.txt"
}

older_java() {
  local folder=$TOOLS/older/java
  rm -rf "$folder" &&
    mvn -q -B -f "$SOURCES/java/older.xml" dependency:copy-dependencies -DoutputDirectory="$folder" &&
    javac -d "$folder/classes" -cp "$folder/*" "$SOURCES/java/Caller.java"
}

older_go() {
  cd "$SOURCES/go" && GOGC=400 GOFLAGS="${GOFLAGS:-} $(cat flags)" go build -modfile=older.mod -o "$TOOLS/older/go/" \
    ./franzcaller ./saramacaller
}

older_python() {
  rm -rf "$TOOLS/older/python" && "$PIP" install --target "$TOOLS/older/python" -r "$SOURCES/older-requirements.txt"
}

newer_node() { from_conda_forge node "$NODE"; }

grpcurl() { from_conda_forge grpcurl grpcurl jq; }

# npm_project NAME: copies the directory NAME, because Node.js looks for a module's imports beside the module.
npm_project() {
  rm -rf "${TOOLS:?}/$1" && cp -r "$SOURCES/$1" "$TOOLS/$1" && cd "$TOOLS/$1" && npm ci --no-audit --no-fund
}

platformatic() { npm_project platformatic; }

applications() {
  npm_project applications && "$PIP" install --no-deps --target python -r requirements.txt
}

kcat_package() {
  if command -v kcat; then
    return
  fi
  if [ "$(id -u)" != 0 ]; then
    echo "kcat is not installed and only root can install it: apt-get install kcat"
    return 1
  fi
  apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends kcat
}

mkdir -p "$TOOLS/go" "$TOOLS/js"
if ! command -v kcat >/dev/null; then
  rm -f "$TOOLS/kcat.installed"
fi
RUNNING=()
install kcat kcat_package bash /dev/null & RUNNING+=($!)
{
  install kafka java_client mvn java/pom.xml java/*.java && install kafka-tiered kafka_store mvn java/pom.xml &&
    install kafka-4.4.0 newest_kafka mvn java/pom.xml
} &
RUNNING+=($!)
install seaweedfs seaweedfs micromamba <(echo "$SEAWEEDFS") & RUNNING+=($!)
install go go_clients go go/flags go/go.mod go/go.sum go/*/*.go & RUNNING+=($!)
install js js_client npm js/package.json js/package-lock.json & RUNNING+=($!)
install hosts python_hosts "$PIP" hosts/requirements.txt & RUNNING+=($!)
FAILED=0
for job in "${RUNNING[@]}"; do
  wait "$job" || FAILED=1
done
if [ -n "${BLUMFELD_INTEROP_KAFKA:-}" ]; then
  install "kafka-$BLUMFELD_INTEROP_KAFKA" other_kafka mvn java/pom.xml || FAILED=1
fi
if [ "${1:-}" = --all ]; then
  install older-java older_java mvn java/older.xml java/Caller.java &&
    install older-go older_go go go/flags go/older.mod go/older.sum go/*/*.go &&
    install older-python older_python "$PIP" older-requirements.txt &&
    install node newer_node micromamba <(echo "$NODE") &&
    install grpcurl grpcurl micromamba /dev/null &&
    install platformatic platformatic npm platformatic/* &&
    install applications applications npm applications/*.* &&
    touch "$TOOLS/all.installed" || FAILED=1
fi

# In CI a missing client would go unnoticed, so fail.
if [ "$FAILED" = 1 ] && [ "${CI:-}" = true ]; then
  exit 1
fi
