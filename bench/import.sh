#!/usr/bin/env bash
# Compares `selvedge import` with psql's \copy and writes the table in docs/benchmarks.md; about two minutes on a machine that does
# nothing else. usage: bench/import.sh [RESULTS]
#
# BENCH_ROWS: rows of the file (1000000). BENCH_ROUNDS: runs of each side (3). BENCH_DIR: a folder on a disk.
set -euo pipefail
cd "$(dirname "$0")/.."
export PROGRAM=$PWD/bin/selvedge RESULTS=${1:-$PWD/bin/bench-import.jsonl}
go=${GO:-go}
. bench/machine.sh
mkdir -p bin
"$go" build -trimpath -ldflags '-s -w' -o "$PROGRAM" ./cmd/selvedge
machine | sed 's/"Redis".*"Selvedge"/"Selvedge"/' | tee "$RESULTS"
bench/peers/copy.sh "${BENCH_ROUNDS:-3}"
"$PROGRAM" bench report "$RESULTS" docs/benchmarks.md --part import
