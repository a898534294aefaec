#!/usr/bin/env bash
# base-image.sh IMAGE PYTHON
#
# Builds a substitute for python:3.11-slim without a registry, for `docker build --build-arg BASE=IMAGE`. It contains this
# Debian machine's essential packages, apt, the CA certificates, and this machine's Python with its headers.
# PYTHON is an interpreter that has pip.
set -euo pipefail
IMAGE=$1
PYTHON=$2

ROOT=$(mktemp -d)
trap 'rm -rf "$ROOT"' EXIT
chmod 755 "$ROOT"

# Use Debian's merged /usr layout, so that a library is found under both of its paths.
mkdir -p "$ROOT"/usr/{bin,sbin,lib,lib64} "$ROOT"/usr/local/{bin,include,lib} "$ROOT"/{dev,proc,sys}
mkdir -p "$ROOT"/var/lib/dpkg/{alternatives,info,updates}
for folder in bin sbin lib lib64; do
  ln -s "usr/$folder" "$ROOT/$folder"
done

# Python, with its standard library, its headers and pip.
{ read -r INTERPRETER && read -r STDLIB && read -r HEADERS && read -r PIP && read -r VERSION; } < <("$PYTHON" -c '
import os, pip, sys, sysconfig
if "posix_local" in sysconfig.get_scheme_names():
    sys.exit("this Python is packaged by Debian and finds no packages in an image: name one that was built from source")
print(os.path.realpath(sys.executable))
print(sysconfig.get_path("stdlib"))
print(sysconfig.get_path("include"))
print(os.path.dirname(pip.__file__))
print("python%d.%d" % sys.version_info[:2])') || exit 1
LIBRARY=$ROOT/usr/local/lib/$VERSION
cp "$INTERPRETER" "$ROOT/usr/local/bin/$VERSION"
ln -s "$VERSION" "$ROOT/usr/local/bin/python3"
ln -s "$VERSION" "$ROOT/usr/local/bin/python"
ldd "$INTERPRETER" | awk '$1 ~ /^libpython/ { print $3 }' | xargs -r cp -L -t "$ROOT/usr/local/lib"
cp -r "$HEADERS" "$ROOT/usr/local/include/$VERSION"
mkdir "$LIBRARY"
tar -C "$STDLIB" -cf - --exclude=__pycache__ --exclude=./site-packages --exclude=./dist-packages --exclude=./test \
  --exclude='./config-*' --exclude=./idlelib --exclude=./ensurepip --exclude='_tkinter*' . | tar -C "$LIBRARY" -xf -
mkdir "$LIBRARY/site-packages"
cp -r "$PIP" "$LIBRARY/site-packages/"
if command -v strip >/dev/null; then
  strip --strip-unneeded "$ROOT"/usr/local/lib/libpython* "$LIBRARY"/lib-dynload/*.so 2>/dev/null || true
fi

# Debian packages: the essential ones, those with libraries that Python needs, and all their dependencies.
wanted() {
  echo apt ca-certificates libstdc++6 mawk
  dpkg-query -W -f '${Essential} ${Package}\n' | awk '$1 == "yes" { print $2 }'
  ldd "$LIBRARY"/lib-dynload/*.so | awk '$2 == "=>" && $3 ~ /^\// && $1 !~ /^libpython/ { print "*/" $1 }' | sort -u |
    xargs dpkg-query -S | cut -d: -f1
}
installed() {
  dpkg-query -W -f '${db:Status-Status} ${Package}\n' | awk '$1 == "installed" { print $2 }'
}
mapfile -t PACKAGES < <(wanted | xargs apt-cache depends --recurse --installed --important |
  grep -Fxf <(installed) | sort -u)
{
  dpkg-query -L "${PACKAGES[@]}" | grep '^/' | grep -vE '^/\.$|^/usr/share/(doc|info|locale|man)/.'
  for package in "${PACKAGES[@]}"; do
    echo /var/lib/dpkg/info/"$package"{,:*}.{list,triggers} | tr ' ' '\n'
  done
  # Files that are generated during package installation, and this machine's apt sources.
  echo /var/lib/dpkg/info/format /etc/nsswitch.conf | tr ' ' '\n'
  ls -d /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources 2>/dev/null || true
  grep -ls '^Acquire::' /etc/apt/apt.conf.d/* || true
} | sort -u | while read -r file; do
  if [ -e "$file" ] && [[ ! $file =~ ^/(bin|sbin|lib|lib64|dev|proc|sys)$ ]]; then
    echo ".$file"
  fi
done | tar -C / --no-recursion -cf - -T - | tar -C "$ROOT" --keep-directory-symlink -xf -
dpkg-query -s "${PACKAGES[@]}" >"$ROOT/var/lib/dpkg/status"
cp /usr/share/base-passwd/passwd.master "$ROOT/etc/passwd"
cp /usr/share/base-passwd/group.master "$ROOT/etc/group"
ln -s mawk "$ROOT/usr/bin/awk"
ldconfig -r "$ROOT"

cp -L /etc/ssl/certs/ca-certificates.crt "$ROOT/etc/ssl/certs/"
printf '[global]\ncert = /etc/ssl/certs/ca-certificates.crt\n' >"$ROOT/etc/pip.conf"

tar -C "$ROOT" --numeric-owner --owner=0 --group=0 -cf - . |
  docker import --change 'ENV LANG=C.UTF-8' --change 'CMD ["python3"]' - "$IMAGE" >/dev/null
