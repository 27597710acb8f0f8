#!/usr/bin/env bash
# Takes the figures of MQTT, beside Debian's Mosquitto, and writes their table in docs/benchmarks.md; about 20 minutes on a machine that does
# nothing else. usage: bench/mqtt.sh [RESULTS]
#
# BENCH_SECONDS, BENCH_WARMUP, BENCH_ROUNDS: length and number of the compared runs (30, 10, 3). BENCH_FLEET_SECONDS: length of the run with
# 10,000 connections (60). BENCH_DIR: a folder on a disk. MOSQUITTO: the program (/usr/sbin/mosquitto).
set -euo pipefail
cd "$(dirname "$0")/.."
export PROGRAM=$PWD/bin/selvedge RESULTS=${1:-$PWD/bin/bench-mqtt.jsonl} MOSQUITTO=${MOSQUITTO:-/usr/sbin/mosquitto}
go=${GO:-go}
[ -x "$MOSQUITTO" ] || { echo "$MOSQUITTO is missing: install the package mosquitto, or set MOSQUITTO" >&2; exit 1; }
. bench/machine.sh
mkdir -p bin
"$go" build -trimpath -ldflags '-s -w' -o "$PROGRAM" ./cmd/selvedge
machine | sed "s/\"PostgreSQL\".*\"Selvedge\"/\"Mosquitto\":\"$(version "$MOSQUITTO" -h)\",\"Selvedge\"/" | tee "$RESULTS"
bench/peers/mosquitto.sh "${BENCH_ROUNDS:-3}"
"$PROGRAM" bench report "$RESULTS" docs/benchmarks.md --part mqtt
