#!/usr/bin/env bash
# Takes the figures of functions and pipelines and writes their table in docs/benchmarks.md; five minutes on a machine that does
# nothing else. usage: bench/compute.sh [RESULTS]
#
# BENCH_SHORT: length of a run in seconds (10). BENCH_DIR: a folder on a disk.
set -euo pipefail
cd "$(dirname "$0")/.."
results=${1:-$PWD/bin/bench-compute.jsonl} program=$PWD/bin/selvedge seconds=${BENCH_SHORT:-10} go=${GO:-go}
. bench/machine.sh
mkdir -p bin
"$go" build -trimpath -ldflags '-s -w' -o "$program" ./cmd/selvedge
packages=(./compute/quickjs ./compute/sandbox ./compute/pipeline/flow)
"$go" test -run '^$' "${packages[@]}" # compiles them before anything is measured
machine | sed 's/"PostgreSQL".*"Selvedge"/"Selvedge"/' | tee "$results"

# Benchmarks of Go: microseconds of an operation, and events a second where they are counted.
"$go" test -p 1 -run '^$' -bench . -benchtime 2s "${packages[@]}" | tee bin/bench-compute.txt |
	awk '/^Benchmark/ {
		name = $1; sub(/^Benchmark/, "", name); sub(/-[0-9]+$/, "", name)
		printf "{\"name\":\"go-%s\",\"figures\":{\"us\":%.3f", name, $3 / 1000
		for (i = 5; i < NF + 1; i++) if ($i == "events/s") printf ",\"events_per_second\":%.0f", $(i - 1)
		print "}}"
	}' | tee -a "$results"

folder=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX) # data folders of the workloads come to lie here
trap 'rm -rf "$folder"' EXIT
bench() { (cd "$folder" && "$program" bench "$@") | tee -a "$results"; }
bench functions --duration "${seconds}s"
bench functions-beside --duration "$((2 * seconds))s" --rate 200
bench pipelines --duration "${seconds}s"
"$program" bench report "$results" docs/benchmarks.md --part compute
