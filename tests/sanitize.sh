#!/usr/bin/env bash
# sanitize.sh BIN [OPTION OF PYTEST...]
#
# Builds the C modules with AddressSanitizer and UBSan, and runs their tests with the python and the pytest in BIN.
set -euo pipefail
cd "$(dirname "$0")/.."
BIN=$1
BUILD=$PWD/build/sanitized
shift

rm -rf "$BUILD"
mkdir -p "$BUILD"
cp -r cluster "$BUILD"
rm -f "$BUILD"/cluster/*/*.so
headers=$("$BIN/python" -c 'import sysconfig; print(sysconfig.get_path("include"))')
for source in "$BUILD"/cluster/*/*.c; do
  gcc -g -O1 -Wall -shared -fPIC -fsanitize=address,undefined -fno-sanitize-recover=all -I "$headers" "$source" -o "${source%.c}.so"
done

export ASAN_OPTIONS=detect_leaks=0:malloc_context_size=0 PYTHONMALLOC=malloc PYTHONPATH=$BUILD
LD_PRELOAD=$(gcc -print-file-name=libasan.so) "$BIN/pytest" -s --import-mode=append "$@" \
  tests/unit/cluster/wire/test_layouts.py \
  tests/unit/cluster/records/test_{batch,codec,survey}.py \
  tests/unit/broker/log/cleaner/test_offset_map.py
