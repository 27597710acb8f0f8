#!/usr/bin/env bash
# YCSB A, B and E from 64 callers of each side's Go client: Selvedge, MongoDB with j:true, and again.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl ycsb.sh [ROUNDS]
#
# BENCH_RECORDS: records that are loaded (1000000). MONGOD: the server; without it, micromamba installs it from conda-forge.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3} records=${BENCH_RECORDS:-1000000}
build_driver testdata/clients
find_mongodb
declare -A urls pids acknowledged

start_selvedge() {
	start_cached "$work/selvedge"
	urls[selvedge]=$location_url pids[selvedge]=$location_pid
}

start_mongodb() {
	local port
	port=$(free_port $((first_port + 50)))
	mkdir -p "$work/mongodb"
	rm -f "$work/mongodb.log"
	"$MONGOD" --dbpath "$work/mongodb" --bind_ip 127.0.0.1 --port "$port" --nounixsocket --wiredTigerCacheSizeGB 2 --slowms 10000 >"$work/mongodb.log" &
	urls[mongodb]=mongodb://127.0.0.1:$port pids[mongodb]=$!
	stopped+=("$!")
	eventually grep -q 'Waiting for connections' "$work/mongodb.log" || { tail -5 "$work/mongodb.log" >&2; exit 1; }
}

step() { go_client "${urls[$1]}" "${pids[$1]}" -records "$records" "ycsb-$2"; }

# run SIDE STEP: afterwards the server finishes its compactions or checkpoint, which would otherwise slow the other side.
run() {
	local result inserted
	result=$(step "$@")
	say "$result"
	inserted=$(figure inserted "$result")
	acknowledged[$1]=$((${acknowledged[$1]:-0} + ${inserted:-0}))
	eventually resting "${pids[$1]}"
}

start_selvedge
api POST /collection '{"name":"usertable"}' >/dev/null
start_mongodb
note MongoDB "MongoDB $("$MONGOD" --version | sed -n 's/^db version v//p')"
run mongodb load
run selvedge load
for _ in $(seq "$rounds"); do
	for workload in a b e; do
		run selvedge "$workload"
		run mongodb "$workload"
	done
done
for side in selvedge mongodb; do
	end_hard "${pids[$side]}"
	"start_$side"
	counted=$(figure counted "$(step "$side" count)")
	end_hard "${pids[$side]}"
	[ "$counted" = "${acknowledged[$side]}" ] || { echo "$side acknowledged ${acknowledged[$side]} records, and has $counted after a restart" >&2; exit 1; }
done
