#!/usr/bin/env bash
# Takes a large collection at two locations from its import to its drop, with default settings and a writer beside it.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl lifecycle.sh
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
count=$((10 * ${BENCH_DOCUMENTS:-1000000}))
# shellcheck source=joblib.sh
source "$here/joblib.sh"

has_count() { expect "$1" "$(figure count "$(api GET /collection/people/count)")"; }

port=$(free_port "$first_port")
start_location "$work/fra" "$port"
servers=("$location_pid") fra=$location_url
SELVEDGE_LOCATION_NAME=nyc SELVEDGE_MESH_CREATE=false SELVEDGE_MESH_JOIN=127.0.0.1:$((port + 100)) start_location "$work/nyc" "$(free_port "$port")"
servers+=("$location_pid") nyc=$location_url location_url=$fra
create_collections

for job in idle import index unique sort update backup restore; do measure lifecycle "$job"; done
location_url=$nyc has_updated
rm -rf "$work/backup"
# A key of its own keeps the copy from reaching the two that still run.
SELVEDGE_MESH_KEY=another-mesh-key-of-32-characters start_location "$work/restored" "$(free_port "$port")"
has_count "$count"
end_hard "$location_pid"
rm -rf "$work/restored"

location_url=$fra
measure lifecycle truncate
for url in "$fra" "$nyc"; do location_url=$url eventually has_count 0; done
measure lifecycle drop
