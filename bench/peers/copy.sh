#!/usr/bin/env bash
# A CSV file of small rows into an empty collection by selvedge import, the same documents into an empty table by psql's \copy, and again.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl copy.sh [ROUNDS]; needs GNU time
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=cluster.sh
source "$here/cluster.sh"
rounds=${1:-3} rows=${BENCH_ROWS:-1000000}

# PostgreSQL gets each document as finished JSON text, so that only Selvedge has to find the types of columns.
awk -v rows="$rows" -v plain="$work/rows.csv" -v json="$work/documents.csv" 'BEGIN {
	cities = split("Berlin Lagos Lima Osaka Oslo Perth Pune Quito", city, " ")
	print "_key,name,city,age,score,active" >plain
	for (i = 1; i <= rows; i++) {
		key = sprintf("u%08d", i); name = "user " (i * 7919 % 1000003); at = city[i % cities + 1]
		age = 18 + i * 31 % 70; score = (i * 17 % 1000) "." (i % 9 + 1); active = i % 3 ? "true" : "false"
		print key "," name "," at "," age "," score "," active >plain
		printf "%s,\"{\"\"name\"\":\"\"%s\"\",\"\"city\"\":\"\"%s\"\",\"\"age\"\":%d,\"\"score\"\":%s,\"\"active\"\":%s}\"\n", key, name, at, age, score, active >json
	}
}'
psql -c 'CREATE TABLE people (key text PRIMARY KEY, doc jsonb NOT NULL)'

# peak_mib PID: the largest resident memory that the process or one of its children has had.
peak_mib() {
	local pid
	for pid in "$1" $(pgrep -P "$1" || true); do cat "/proc/$pid/status" 2>/dev/null || true; done |
		awk '/^VmHWM/ && $2 > peak { peak = $2 } END { printf "%.0f", peak / 1024 }'
}

# timed SERVER_PID COMMAND...: sets figures.
timed() {
	local server=$1 before wall user system kib
	shift
	sync
	before=$(tree_seconds "$server")
	/usr/bin/time -o "$work/time.txt" -f '%e %U %S %M' "$@" >/dev/null
	read -r wall user system kib <"$work/time.txt"
	sleep 0.2 # the process of a PostgreSQL connection ends after its client
	figures="\"seconds\":$wall,\"server_cpu_seconds\":$(difference "$before" "$(tree_seconds "$server")")"
	figures+=",\"client_cpu_seconds\":$(difference "-$user" "$system"),\"client_peak_mib\":$((kib / 1024))"
}

# report NAME COUNTED DURABILITY
report() {
	say "{\"name\":\"$1\",\"figures\":{$figures,\"rows\":$rows,\"counted\":$2},\"notes\":{\"durability\":\"$3\",\"file_system\":\"$disk\"}}"
	[ "$2" -eq "$rows" ] || { echo "$1: $2 of $rows rows are there after a restart" >&2; exit 1; }
}

run_import() {
	local counted
	start_location "$work/location" "$(free_port "$first_port")"
	api POST /collection '{"name":"people"}' >/dev/null
	timed "$location_pid" "$program" import "$work/rows.csv" --to people --types auto --quiet --url "$location_url" --api-key "$key"
	figures+=",\"server_peak_mib\":$(peak_mib "$location_pid")"
	end_hard "$location_pid"
	start_location "$work/location" "$(free_port "$first_port")"
	counted=$(api GET /collection/people/count | grep -o '"count":[0-9]*' | cut -d: -f2)
	end_hard "$location_pid"
	rm -rf "$work/location"
	report import "$counted" "each acknowledged write was fsynced before"
}

run_copy() {
	psql -c 'TRUNCATE people' -c CHECKPOINT
	# The connection reports its own peak, which includes the shared buffers that it touched.
	timed "$postgres_pid" "$bin/psql" -X -q -A -t -v ON_ERROR_STOP=1 -h 127.0.0.1 -p "$pg_port" -U bench postgres -o "$work/peak.txt" \
		-c "\\copy people FROM '$work/documents.csv' (FORMAT csv)" \
		-c "SELECT substring(pg_read_file('/proc/self/status') FROM 'VmHWM:\\s*(\\d+)')::int / 1024"
	figures+=",\"server_peak_mib\":$(tail -1 "$work/peak.txt")"
	end_hard "$postgres_pid"
	rm -f "$pg/postmaster.pid"
	start_postgres
	report postgres-copy "$(psql -c 'SELECT count(*) FROM people')" "$settings"
	psql -c 'TRUNCATE people' -c CHECKPOINT # so that no vacuum runs beside the next import
}

for _ in $(seq "$rounds"); do
	run_import
	run_copy
done
