#!/usr/bin/env bash
# Writes the profile with which releases are optimised, from short runs of the common workloads.
# usage: PROGRAM=bin/selvedge bench/profile.sh
RESULTS=/dev/null
# shellcheck source=peers/lib.sh
source "$(dirname "$0")/peers/lib.sh"
profile=$(realpath "$here/../../cmd/selvedge")/release.pgo
need_wrk
cd "$work"

# sample_server runs the workloads that come over a connection.
sample_server() {
	local redis_port documents=20000
	redis_port=$(free_port $((first_port + 200)))
	cpu_profile=server.out SELVEDGE_REDIS_LISTEN=127.0.0.1:$redis_port start_location "$work/server" "$(free_port "$first_port")"
	hit() { wrk -t2 -d12s -H "Authorization: apikey $key" -c"$1" -s "$here/$2" "$location_url/_fabric/_system/_api/$3" "${@:4}" >/dev/null; }
	"$program" bench query-documents --documents "$documents" --data documents.jsonl >/dev/null
	SELVEDGE_API_KEY=$key "$program" import --url "$location_url" documents.jsonl --to places >/dev/null
	api POST '/index/persistent?collection=places' '{"fields":["city"]}' >/dev/null
	hit 8 query.lua cursor -- _key "$documents"
	hit 64 insert.lua document/places
	redis-benchmark -p "$redis_port" -a "$key" -r 1000000 -n 60000 -d 100 -t set,get -q >/dev/null
	kill -TERM "$location_pid"
	wait "$location_pid"
}

sample() { "$program" bench "$1" --warmup 500ms --duration 4s --documents 30000 --port "$first_port" --cpuprofile "$1.out" "${@:2}"; }
sample_server
sample insert
sample apply --duration 2s
sample kv-set
sample read-http --rate 5000 --duration 8s
sample queries --duration 2s
sample search --documents 200000 --duration 6s
sample tenants --writers 32 --rate 2000 --duration 2s
sample publish --duration 2s
sample visibility --wan real --rate 2000
ln -s "$program" selvedge # the profile would otherwise record the path of the program
"${GO:-go}" tool pprof -proto -symbolize=none selvedge ./*.out >"$profile"
