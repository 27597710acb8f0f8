#!/usr/bin/env bash
# Writes the profile with which releases are optimised, from short runs of the common workloads.
# usage: PROGRAM=bin/selvedge bench/profile.sh
set -euo pipefail
program=$(realpath "${PROGRAM:?path of the selvedge binary}")
profile=$(realpath "$(dirname "$0")/../cmd/selvedge")/release.pgo
folder=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX)
trap 'rm -rf "$folder"' EXIT
cd "$folder"

sample() { "$program" bench "$1" --warmup 500ms --duration 4s --documents 30000 --port "${BENCH_PORT:-18400}" --cpuprofile "$1.out" "${@:2}"; }
sample insert
sample kv-set
sample read-http --rate 5000 --duration 8s
sample queries --duration 2s
sample search --documents 200000 --duration 6s
sample tenants --writers 32 --rate 2000 --duration 2s
sample publish --duration 2s
sample visibility --wan real --rate 2000
ln -s "$program" selvedge # the profile would otherwise record the path of the program
"${GO:-go}" tool pprof -proto -symbolize=none selvedge ./*.out >"$profile"
