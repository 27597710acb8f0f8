#!/usr/bin/env bash
# Takes the figures of planets with many locations and writes their table in docs/benchmarks.md; about ten minutes on a machine that does
# nothing else and has 16 GiB. usage: bench/planet.sh [RESULTS]
#
# BENCH_DIR: a folder on a disk.
set -euo pipefail
cd "$(dirname "$0")/.."
results=${1:-$PWD/bin/bench-planet.jsonl} program=$PWD/bin/selvedge go=${GO:-go}
. bench/machine.sh
mkdir -p bin
"$go" build -trimpath -ldflags '-s -w' -o "$program" ./cmd/selvedge
machine | sed 's/"PostgreSQL".*"Selvedge"/"Selvedge"/' | tee "$results"

folder=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX) # for the data of the workloads
trap 'rm -rf "$folder"' EXIT
bench() { (cd "$folder" && "$program" bench "$@") | tee -a "$results"; }
bench many-locations --locations 200 --rate 110 --duration 60s
bench born --documents 1790000
bench simulator --locations 200 --duration 60s
bench trees --locations 300 --duration 1s
"$program" bench report "$results" docs/benchmarks.md --part planet
