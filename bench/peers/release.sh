#!/usr/bin/env bash
# The processor time of an insert and of a lookup by key over HTTP, in turns with an earlier release. The workloads are those of
# postgres.sh and queries.sh.
# usage: PROGRAM=bin/selvedge BASELINE=PATH RESULTS=results.jsonl release.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3} documents=${BENCH_DOCUMENTS:-1000000}
declare -A programs=([current]=$program [baseline]=$(realpath "${BASELINE:?path of the binary of an earlier release}")) pids urls
need_wrk

# measure NAME SECONDS WARMUP WRK_ARGUMENT...
measure() {
	local before figures
	hit() { wrk -t2 -d"$1"s -H "Authorization: apikey $key" "${@:2}" | awk '/^figures/ { $1 = ""; print }'; }
	hit "$3" "${@:4}" >/dev/null
	before=$(tree_seconds "$location_pid")
	read -ra figures <<<"$(hit "$2" "${@:4}")"
	[ "${figures[4]}" = 0 ] || { echo "requests of $1 failed" >&2; exit 1; }
	say "{\"name\":\"$1\",\"figures\":{\"per_second\":${figures[1]},\"server_cpu_us\":$(microseconds_each "$(difference "$before" "$(tree_seconds "$location_pid")")" "${figures[0]}")}}"
}

run_inserts() {
	program=${programs[$1]} start_location "$work/inserts" "$(free_port "$first_port")"
	api POST /collection '{"name":"places"}' >/dev/null
	api POST '/index/persistent?collection=places' '{"fields":["city"]}' >/dev/null
	measure "$1-insert" "$seconds" "$warmup" -c"$writers" -s "$here/insert.lua" "$location_url/_fabric/_system/_api/document/places"
	end_hard "$location_pid"
	rm -rf "$work/inserts"
}

# Reading each document by its key fills the caches.
start_loaded() {
	program=${programs[$1]} start_cached "$work/$1"
	api POST /collection '{"name":"places"}' >/dev/null
	SELVEDGE_API_KEY=$key "${programs[$1]}" import --url "$location_url" "$work/documents.jsonl" --to places >/dev/null 2>"$work/import.log" ||
		{ cat "$work/import.log" >&2; exit 1; }
	api POST /cursor '{"query":"FOR d IN places LET stored = DOCUMENT(d._id) FILTER stored == null RETURN 1"}' >/dev/null
	eventually resting "$location_pid"
	pids[$1]=$location_pid urls[$1]=$location_url
}

run_lookups() {
	location_pid=${pids[$1]}
	measure "$1-lookup" "${BENCH_SHORT:-10}" $((warmup < 2 ? warmup : 2)) -c8 -s "$here/query.lua" "${urls[$1]}/_fabric/_system/_api/cursor" -- _key "$documents"
}

in_turns() { for _ in $(seq "$rounds"); do for side in current baseline; do "$1" "$side"; done; done; }

in_turns run_inserts
"$program" bench query-documents --documents "$documents" --data "$work/documents.jsonl" >/dev/null
start_loaded current
start_loaded baseline
in_turns run_lookups
