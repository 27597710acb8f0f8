#!/usr/bin/env bash
# The server's processor time for each document of a bulk request, with each promise and without.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl bulk.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3} count=30000

# array FORMAT: a JSON array whose elements have their number in place of each &.
array() { echo "[$(seq "$count" | sed "s/.*/$1/" | paste -sd,)]"; }
fields='"email":"u&@example.com","name":"user &","team":"red","age":30,"stock":&'
array "{$fields}" >"$work/documents.json"
array "{\"_key\":\"k&\",\"value\":{$fields}}" >"$work/pairs.json"

# measure COLLECTION METHOD PATH BODY
measure() {
	local before used
	eventually resting "$location_pid"
	before=$(tree_seconds "$location_pid")
	api "${@:2}" >"$work/reply.json"
	used=$(difference "$before" "$(tree_seconds "$location_pid")")
	[ "$(figure count "$(api GET "/collection/$1/count")")" = "$count" ] || { echo "$1 lacks documents: $(head -c 300 "$work/reply.json")" >&2; exit 1; }
	say "{\"name\":\"bulk-$1\",\"figures\":{\"server_cpu_us\":$(microseconds_each "$used" "$count")}}"
}

# create COLLECTION [PROPERTIES]
create() { api POST /collection "{\"name\":\"$1\"${2:+,$2}}" >/dev/null; }

by_array() {
	create "$@"
	measure "$1" POST "/document/$1" "@$work/documents.json"
}

by_query() {
	create "$@"
	measure "$1" POST /cursor "{\"query\":\"FOR i IN 1..$count INSERT {email: CONCAT('u', i, '@example.com'), name: CONCAT('user ', i), team: 'red', age: 30, stock: i} INTO $1\"}"
}

unique='"invariants":{"unique":[["email"]]}'
for _ in $(seq "$rounds"); do
	start_location "$work/location" "$(free_port "$first_port")"
	create teams
	api POST /document/teams '{"_key":"red"}' >/dev/null
	by_array warmup
	by_array plain
	api POST /kv/pairs >/dev/null
	measure pairs PUT /kv/pairs/value "@$work/pairs.json"
	by_array check '"invariants":{"check":["age > 0"]}'
	by_array strong '"strong":true'
	by_array events '"events":true'
	by_array reference '"invariants":{"reference":{"team":"teams"}}'
	by_array unique "$unique"
	by_array bounded '"crdt":{"stock":{"type":"counter","min":0}}'
	by_query query
	by_query query_unique "$unique"
	end_hard "$location_pid"
	rm -rf "$work/location"
done
