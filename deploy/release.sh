#!/usr/bin/env bash
# release.sh [packages] [image]
#
# Builds the files of a release from the last commit, installs each afresh, and runs the demo with it. Only files that
# have passed reach dist/. Nothing is published.
#
#   packages   the source package, and the fully compiled wheel for this machine and for PYTHON (default python3)
#   image      the image, as a file for `docker load`; deploy/engine.sh says which Docker engine and base image are used
set -euo pipefail
cd "$(dirname "$0")/.."
PYTHON=${PYTHON:-python3}
DIST=$PWD/dist
VERSION=$(git show HEAD:client/__init__.py | sed -nE 's/^VERSION.* = "(.*)"$/\1/p')
WORK=$(mktemp -d)

. deploy/engine.sh
trap 'engine_stop "$WORK"; rm -rf "$WORK"' EXIT
trap 'exit 130' INT TERM

fail() {
  echo "$*" >&2
  exit 1
}

# check BUILD COMMAND...: the command must be this version in this build, and its demo must lose nothing.
check() {
  local build=$1
  shift
  "$@" --version | tee "$WORK/version"
  grep -qxF "blumfeld, version $VERSION" "$WORK/version" || fail "expected version $VERSION"
  grep -q "^$build:" "$WORK/version" || fail "expected the $build"
  "$@" demo
}

# check_package BUILD FILE
check_package() {
  echo "$SECONDS s  installing $(basename "$2") ..."
  "$PYTHON" -m venv --clear "$WORK/installed"
  BLUMFELD_COMPILE= "$WORK/installed/bin/pip" install --quiet --disable-pip-version-check "$2"
  (cd "$WORK" && check "$1" "$WORK/installed/bin/blumfeld")
}

packages() {
  echo "$SECONDS s  building the source package, and from it the wheel, in a few minutes ..."
  "$PYTHON" -m venv "$WORK/tools"
  "$WORK/tools/bin/pip" install --quiet --disable-pip-version-check build==1.3.0
  BLUMFELD_COMPILE=1 quietly "$WORK/build.log" "$WORK/tools/bin/python" -m build --outdir "$WORK/packages" "$WORK/source"
  check_package "tuned build" "$WORK"/packages/*.tar.gz
  check_package "tuned build, fully compiled" "$WORK"/packages/*.whl
  mv "$WORK"/packages/* "$DIST"
}

image() {
  local name=blumfeld:$VERSION file
  engine_prepare "$WORK" "${IMAGE_PYTHON:-$PYTHON}"
  file=$WORK/blumfeld-$VERSION-image-$(docker version -f '{{.Server.Arch}}').tar.gz
  echo "$SECONDS s  building the image, in a few minutes ..."
  quietly "$WORK/image.log" docker build -f "$WORK/source/deploy/Dockerfile" --build-arg BASE="$BASE" -t "$name" "$WORK/source"
  docker save "$name" | gzip >"$file"
  quietly "$WORK/image.log" docker image rm "$name"
  docker load --quiet --input "$file"
  check "tuned build, fully compiled" docker run --rm --network none "$name"
  if [ "$BASE" = "$SUBSTITUTE_BASE" ]; then
    echo "the image works, but is not kept: its base image is a substitute that is made of this machine's files"
  else
    mv "$file" "$DIST"
  fi
}

[ "$#" != 0 ] || set -- packages image
for part in "$@"; do
  [[ $part =~ ^(packages|image)$ ]] || fail "$part is not a part of a release -> name packages, image or both"
done
git diff --quiet HEAD || fail "a release is built from the last commit, but files have changed -> commit them"
if [ "${GITHUB_REF_TYPE:-}" = tag ] && [ "$GITHUB_REF_NAME" != "v$VERSION" ]; then
  fail "the tag $GITHUB_REF_NAME does not match version $VERSION in client/__init__.py"
fi
mkdir -p "$WORK/source" "$DIST"
git archive HEAD | tar -x -C "$WORK/source"
for part in "$@"; do
  "$part"
done
echo "$SECONDS s  passed; the files are in dist/:"
ls "$DIST"
