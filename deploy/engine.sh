# Provides a Docker engine and a base image. Source this file. A private engine, for machines without one, needs root and Debian with apt.
# shellcheck shell=bash

# engine_start DIR: installs what is missing, starts the engine, points DOCKER_HOST at it.
engine_start() {
  local folder=$1 missing="" _
  command -v dockerd >/dev/null || missing="docker.io iptables ca-certificates"
  if [ -n "$missing" ]; then
    if [ "$(id -u)" != 0 ]; then
      echo "no Docker engine runs here, and only root can install one: apt-get install $missing" >&2
      return 1
    fi
    echo "installing $missing ..."
    # shellcheck disable=SC2086
    { apt-get update -qq && DEBIAN_FRONTEND=noninteractive \
      apt-get install -y -qq --no-install-recommends $missing; } >"$folder/apt.log" 2>&1 || {
      tail -n 15 "$folder/apt.log" >&2
      return 1
    }
  fi
  ENGINE_FORWARD=$(iptables -S FORWARD 2>/dev/null | head -n 1)
  export DOCKER_HOST=unix://$folder/docker.sock DOCKER_BUILDKIT=0 COMPOSE_DOCKER_CLI_BUILD=0
  dockerd --ip 127.0.0.1 --host "$DOCKER_HOST" --data-root "$folder/data" --exec-root "$folder/exec" \
    --pidfile "$folder/docker.pid" >"$folder/dockerd.log" 2>&1 &
  ENGINE_PID=$!
  for _ in $(seq 600); do
    if docker info >/dev/null 2>&1; then
      return
    fi
    if ! kill -0 "$ENGINE_PID" 2>/dev/null; then
      break
    fi
    sleep 0.5
  done
  echo "the Docker engine does not start; its log ends with" >&2
  tail -n 15 "$folder/dockerd.log" >&2
  return 1
}

# engine_stop DIR: stops the engine if engine_start started one. An unused bridge and iptables chains remain.
engine_stop() {
  local folder=$1 mount
  if [ -z "${ENGINE_PID:-}" ]; then
    return
  fi
  kill "$ENGINE_PID" 2>/dev/null || true
  wait "$ENGINE_PID" 2>/dev/null || true
  # The engine sets the FORWARD policy to DROP and does not restore it.
  if [[ $ENGINE_FORWARD == "-P FORWARD ACCEPT" ]]; then
    iptables -P FORWARD ACCEPT
  fi
  awk -v folder="$folder/" 'index($2, folder) == 1 { print $2 }' /proc/mounts | sort -r | while read -r mount; do
    umount "$mount" || true
  done
}

# compose_prepare DIR: unless `docker compose` works, provides Compose 2 from conda-forge through a Docker config in DIR.
compose_prepare() {
  local prefix=$PWD/build/compose
  if docker compose version >/dev/null 2>&1; then
    return
  fi
  if [ ! -x "$prefix/bin/docker-compose" ]; then
    command -v micromamba >/dev/null || { echo "install Docker Compose 2, or micromamba, which fetches it" >&2 && return 1; }
    quietly "$1/compose.log" micromamba create -y -p "$prefix" -c conda-forge docker-compose=2
  fi
  export DOCKER_CONFIG=$1/config
  mkdir -p "$DOCKER_CONFIG/cli-plugins"
  ln -s "$prefix/bin/docker-compose" "$DOCKER_CONFIG/cli-plugins/"
}

SUBSTITUTE_BASE=blumfeld-base

# engine_prepare DIR PYTHON: starts an engine unless one runs, and sets BASE to the base image. That is python:3.11-slim,
# or a substitute with this Python if no registry is reachable.
engine_prepare() {
  if ! docker info >/dev/null 2>&1; then
    engine_start "$1"
    echo "$SECONDS s  a Docker engine runs"
  fi
  export BASE=python:3.11-slim
  if ! docker image inspect "$BASE" >/dev/null 2>&1 && ! timeout 60 docker pull -q "$BASE" >/dev/null 2>&1; then
    BASE=$SUBSTITUTE_BASE
    quietly "$1/base.log" deploy/base-image.sh "$BASE" "$2"
    echo "$SECONDS s  no registry answers: the base image is made from this machine"
  fi
}

# quietly LOG COMMAND...: show a command's output only if it fails.
quietly() {
  local log=$1
  shift
  "$@" >"$log" 2>&1 || {
    echo "failed: $*" >&2
    tail -n 30 "$log" >&2
    return 1
  }
}
