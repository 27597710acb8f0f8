#!/usr/bin/env bash
# Messages of 128 bytes in batches of 100, published and read again: Selvedge over HTTP, NATS JetStream over its own protocol, and again.
# JetStream runs with its lazy sync, and with sync_always. Both have server and client in one process.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl jetstream.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3}
messages=${BENCH_MESSAGES:-1000000}
build_driver testdata/jetstream
cd "$work"
jetstream() { "$tools/jetstream" -data "$work" -duration "${seconds}s" -warmup "${warmup}s" -messages "$messages" "$@" | tee -a "$results"; }
selvedge() { "$program" bench "$@" --duration "${seconds}s" --warmup "${warmup}s" --documents "$messages" --writers 16 | tee -a "$results"; }

for _ in $(seq "$rounds"); do
	selvedge publish
	jetstream publish
	jetstream -sync always publish
	selvedge replay
	jetstream replay
done
