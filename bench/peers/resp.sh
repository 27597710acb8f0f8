#!/usr/bin/env bash
# Redis commands from redis-benchmark with 50 clients: a location, Redis with appendfsync always, and again. Then large keys.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl resp.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3}
members=${BENCH_MEMBERS:-1000000}
port=$(free_port $((first_port + 200)))
value=$(printf 'x%.0s' $(seq 100))
# What rate-limiter-flexible asks for each call: start the window, count, and read the time that is left.
limiter="redis.call('set',KEYS[1],0,'EX',ARGV[2],'NX') return {redis.call('incrby',KEYS[1],ARGV[1]),redis.call('pttl',KEYS[1])}"

cli() { redis-cli -p "$port" --no-auth-warning -a "$key" "$@"; }
answers() { [ "$(cli ping)" = PONG ]; }

# start SERVER: sets server_pid.
start() {
	if [ "$1" = selvedge ]; then
		SELVEDGE_REDIS_LISTEN=127.0.0.1:$port start_location "$work/selvedge" "$(free_port "$first_port")"
		server_pid=$location_pid
	else
		mkdir -p "$work/redis"
		redis-server --port "$port" --bind 127.0.0.1 --dir "$work/redis" --appendonly yes --appendfsync always --save '' --requirepass "$key" >"$work/redis.log" 2>&1 &
		server_pid=$!
		stopped+=("$server_pid")
	fi
	eventually answers
}

# rate REQUESTS ARGUMENT...: requests per second. redis-benchmark ends at the first error.
rate() { redis-benchmark -p "$port" -a "$key" -r 1000000 --csv -n "$@" 2>>"$work/benchmark.log" | awk -F'","' 'END { if (!($2 > 0)) exit 1; printf "%d", $2 }'; }

# measure SERVER NAME ARGUMENT...: sets sent to the number of requests, with those of the warm-up.
measure() {
	local first warm requests before per_second
	first=$(rate 4000 -c 50 "${@:3}")
	warm=$(rate $((first * warmup)) -c 50 "${@:3}")
	requests=$((warm * seconds)) before=$(tree_seconds "$server_pid")
	per_second=$(rate "$requests" -c 50 "${@:3}")
	sent=$((4000 + first * warmup + requests))
	say "{\"name\":\"resp-$1-$2\",\"figures\":{\"per_second\":$per_second,\"server_cpu_us\":$(microseconds_each "$(difference "$before" "$(tree_seconds "$server_pid")")" "$requests")}}"
}

# fill COMMAND KEY COUNT [SCORE]: adds members in commands of 1,000.
fill() {
	awk -v head="$1 $2" -v count="$3" -v scored="${4:-}" 'BEGIN {
		for (i = 0; i < count; i++) printf "%s %s m%012d%s", i % 1000 ? "" : head, scored ? i % 9973 : "", i, i % 1000 == 999 ? "\n" : ""
	}' | cli >/dev/null
}

compare() {
	local increments keys
	start "$1"
	measure "$1" set set 'key:__rand_int__' "$value"
	measure "$1" set-pipelined -P 16 set 'key:__rand_int__' "$value"
	eventually resting "$server_pid"
	measure "$1" get get 'key:__rand_int__'
	measure "$1" incr incr counter
	increments=$sent
	measure "$1" hset hset hash 'field:__rand_int__' "$value"
	measure "$1" sadd sadd set 'member:__rand_int__'
	measure "$1" zadd zadd zset __rand_int__ 'member:__rand_int__'
	measure "$1" lpush lpush list "$value"
	fill RPUSH list $((sent * 2 / 1000 * 1000)) # so that no pop finds the list empty
	measure "$1" lpop lpop list
	[ "$(cli llen list)" -gt 0 ] || { echo "$1 has emptied the list" >&2; exit 1; }
	measure "$1" script evalsha "$(cli script load "$limiter")" 1 'limit:__rand_int__' 1 3600
	keys=$(cli dbsize)
	end_hard "$server_pid"
	start "$1"
	[ "$(cli get counter) $(cli dbsize)" = "$increments $keys" ] || { echo "$1 has lost writes" >&2; exit 1; }
	end_hard "$server_pid"
	rm -rf "${work:?}/$1"
}

# one_client NAME KEYS COMMAND...: the time of a command, in which KEY stands for the prefix of the keys.
one_client() {
	local arguments=("${@:3}")
	say "{\"name\":\"resp-$1-$2\",\"figures\":{\"us\":$((1000000 / $(rate 300 -c 1 "${arguments[@]//KEY/$2}")))}}"
}

large_keys() {
	local size began
	start selvedge
	for size in large:"$members" small:1000; do
		fill SADD "${size%:*}-set" "${size#*:}"
		fill ZADD "${size%:*}-zset" "${size#*:}" scored
		fill RPUSH "${size%:*}-list" "${size#*:}"
	done
	fill RPUSH popped-list $((members + 1000))
	yes 'LPOP popped-list 1000' | head -n $((members / 1000)) | cli >/dev/null || true
	[ "$(cli scard large-set) $(cli zcard large-zset) $(cli llen popped-list)" = "$members $members 1000" ] || { echo "the keys are not filled" >&2; exit 1; }
	eventually resting "$server_pid"
	for _ in $(seq "$rounds"); do
		for size in small large; do
			one_client sadd "$size" sadd KEY-set 'new:__rand_int__'
			one_client scard "$size" scard KEY-set
			one_client zrank "$size" zrank KEY-zset m000000000500
			one_client expire "$size" expire KEY-zset 3600
		done
		for size in small large popped; do
			one_client lindex "$size" lindex KEY-list 400
			one_client lpop "$size" lpop KEY-list
			fill RPUSH "$size-list" 1000 && cli rpop "$size-list" 700 >/dev/null
		done
	done
	began=$EPOCHREALTIME
	[ "$(cli del large-set)" = 1 ]
	say "{\"name\":\"resp-del\",\"figures\":{\"seconds\":$(difference "$began" "$EPOCHREALTIME")}}"
	end_hard "$server_pid"
}

note Redis "$(redis-server --version | cut -d' ' -f1-3)"
for _ in $(seq "$rounds"); do
	compare selvedge
	compare redis
done
large_keys
