#!/usr/bin/env bash
# Takes the figures of keyed state, incremental queries and parked messages, compares with Flink (peers/flink.sh), and writes their table in
# docs/benchmarks.md. usage: bench/streaming.sh [RESULTS]
#
# BENCH_EVENTS: events of a run (3000000). BENCH_ROUNDS: runs of each side (3). BENCH_DIR: a folder on a disk.
set -euo pipefail
cd "$(dirname "$0")/.."
export PROGRAM=$PWD/bin/selvedge RESULTS=${1:-$PWD/bin/bench-streaming.jsonl}
go=${GO:-go} events=${BENCH_EVENTS:-3000000}
. bench/machine.sh
mkdir -p bin
"$go" build -trimpath -ldflags '-s -w' -o "$PROGRAM" ./cmd/selvedge
machine | sed 's/"PostgreSQL".*"Selvedge"/"Selvedge"/' | tee "$RESULTS"

folder=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX)
trap 'rm -rf "$folder"' EXIT
bench() { (cd "$folder" && "$PROGRAM" bench "$@") | tee -a "$RESULTS"; }
bench keyed --documents "$events" --keys 1000
bench keyed --documents "$events" --keys 1000 --placement key
bench keyed --documents "$events" --keys 100000
bench keyed --documents 20000000 --keys 10000000
bench sliding --documents $((events / 10))
bench live-grouped --documents 100000 --warmup 10s
bench live-grouped --documents 10000
bench materialized-join --documents 100000
bench parked --documents 1000000
bench backlog --documents 1000000
bench sinks --documents 20000
"$go" test -run '^$' -bench 'CellsApplied$' -benchtime 400x ./fabric |
	awk '$6 == "cells/core-s" { printf "{\"name\":\"cells\",\"figures\":{\"per_core_second\":%.0f}}\n", $5 }' | tee -a "$RESULTS"
bench/peers/flink.sh "${BENCH_ROUNDS:-3}"
"$PROGRAM" bench report "$RESULTS" docs/benchmarks.md --part streaming
