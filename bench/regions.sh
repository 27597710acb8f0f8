#!/usr/bin/env bash
# Takes the figures of regions and writes their table in docs/internals/measurements.md. It needs a machine that does nothing else and has 16 GiB.
# usage: bench/regions.sh [RESULTS]
#
# BENCH_DIR: a folder on a disk. BENCH_PORT: the first of 400 free ports.
# PROGRAM: the absolute path of a binary to measure, in place of a new build. BASELINE: that of the previous release, for a comparison.
set -euo pipefail
cd "$(dirname "$0")/.."
results=${1:-$PWD/bin/bench-regions.jsonl} program=${PROGRAM:-$PWD/bin/selvedge} go=${GO:-go}
. bench/machine.sh
mkdir -p bin
[ -n "${PROGRAM:-}" ] || "$go" build -trimpath -ldflags '-s -w' -o "$program" ./cmd/selvedge
machine | sed 's/"PostgreSQL".*"Selvedge"/"Selvedge"/' | tee "$results"

folder=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX) # for the data of the workloads
trap 'rm -rf "$folder"' EXIT
status=0
bench() { (cd "$folder" && "$program" bench "$@" --port "${BENCH_PORT:-18400}") | tee -a "$results" || status=1; }
baseline() { (cd "$folder" && "$BASELINE" bench "$@") | sed 's/"name":"/&baseline-/' | tee -a "$results" || status=1; }
bench region-forward --wan 50
bench region-move --locations 6 --wan real
bench region-writes --locations 1 --warmup 500ms --duration 3s
bench region-outsider --locations 2 --warmup 15s --duration 10s
if [ -n "${BASELINE:-}" ]; then
	for run in bench baseline baseline bench bench baseline baseline bench; do
		"$run" insert --warmup 2s --duration 8s
		"$run" read --documents 20000 --writers 16 --warmup 500ms --duration 2s
	done
fi
bench region-scale --locations 200 --wan real --writers 1000 --warmup 15s --duration 15s
bench region-receipt --locations 2 --documents 1650000
"$program" bench report "$results" docs/internals/measurements.md --part regions
exit "$status"
