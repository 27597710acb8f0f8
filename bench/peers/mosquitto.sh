#!/usr/bin/env bash
# MQTT with QoS 1: a fleet at one location, then publishing and fan-out at Selvedge, at Mosquitto with persistence, and again.
# Each run has a new server, and the load comes from a process of its own.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl mosquitto.sh [ROUNDS]
# BENCH_CONNECTIONS (10000) and BENCH_SUBSCRIBERS (1000) make a trial smaller.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3}
connections=${BENCH_CONNECTIONS:-10000}
subscribers=${BENCH_SUBSCRIBERS:-1000}
mosquitto=${MOSQUITTO:-/usr/sbin/mosquitto}
port=$(free_port "$first_port")
[ -x "$mosquitto" ] || { echo "$mosquitto is missing: install the package mosquitto, or set MOSQUITTO" >&2; exit 1; }
note Mosquitto "$("$mosquitto" -h | sed -n 1p)"
build_driver mqttload
ulimit -Sn "$(ulimit -Hn)"
export SELVEDGE_LIMITS_CONNECTIONS=$((connections + subscribers + writers + 100))

# measure NAME PID DURABILITY ARGUMENT...: one run of the load. Sets figures.
measure() {
	local name=$1 pid=$2 durability=$3 peak
	shift 3
	figures=$("$tools/mqttload" -port "$port" -password "$key" -warmup "${warmup}s" -duration "${seconds}s" "$@")
	peak=$(awk '/^VmHWM:/ { printf "%.1f", $2 / 1024 }' "/proc/$pid/status")
	say "{\"name\":\"$name\",\"figures\":${figures%\}},\"server_peak_mib\":$peak,\"server_cpu_seconds\":$(tree_seconds "$pid")},\"notes\":{\"durability\":\"$durability\",\"file_system\":\"$disk\"}}"
}

# run_selvedge NAME ARGUMENT...
run_selvedge() {
	local name=$1 acknowledged counted
	shift
	start_location "$work/location" "$port"
	api POST /streams/mqtt >/dev/null
	measure "mqtt-$name" "$location_pid" "each message is fsynced before its PUBACK" "$@"
	end_hard "$location_pid"
	if [[ $name != fan-out* ]]; then # the subscribers of a fan-out have checked it
		start_location "$work/location" "$port"
		acknowledged=$(grep -o '"completed":[0-9]*' <<<"$figures" | cut -d: -f2)
		counted=$(api GET /collection/mqtt/count | grep -o '"count":[0-9]*' | cut -d: -f2)
		[ "$counted" -ge "$acknowledged" ] || { echo "$acknowledged messages were acknowledged, $counted are stored" >&2; exit 1; }
		end_hard "$location_pid"
	fi
	rm -rf "$work/location"
}

# run_mosquitto NAME ARGUMENT...: its queues have no limit, so that it drops nothing, and its window is that of Selvedge.
run_mosquitto() {
	local name=$1 pid
	shift
	mkdir "$work/mosquitto"
	cat >"$work/mosquitto.conf" <<CONF
listener $port 127.0.0.1
allow_anonymous true
user $(id -un)
persistence true
persistence_location $work/mosquitto/
max_queued_messages 0
max_inflight_messages 1000
set_tcp_nodelay true
connection_messages false
CONF
	"$mosquitto" -c "$work/mosquitto.conf" 2>"$work/mosquitto.log" &
	pid=$!
	stopped+=("$pid")
	eventually grep -q ' running' "$work/mosquitto.log"
	measure "mosquitto-$name" "$pid" "persistence true: acknowledges from memory, and saves every 30 minutes" "$@"
	end_hard "$pid"
	rm -rf "$work/mosquitto" "$work/mosquitto.log"
}

compare() {
	run_selvedge "$@"
	run_mosquitto "$@"
}

seconds=${BENCH_FLEET_SECONDS:-60} run_selvedge fleet -clients "$connections" fleet
for _ in $(seq "$rounds"); do
	compare publish -clients "$writers" -window 20 publish
	compare publish-single -clients "$writers" -window 1 publish
	compare fan-out -clients "$subscribers" -window 100 fan-out
	compare fan-out-persistent -clients "$subscribers" -window 100 -persistent fan-out
done
