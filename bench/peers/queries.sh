#!/usr/bin/env bash
# The same queries over the same documents in PostgreSQL and SQLite, for the figures of `selvedge bench queries`.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl FLIGHTS=FOLDER queries.sh [ROUNDS]
#
# FLIGHTS is a folder with airports.dat and routes.dat of OpenFlights; without it the graph queries are left out.
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3}
documents=${BENCH_DOCUMENTS:-1000000}
seconds=${BENCH_SHORT:-10} warmup=$((warmup < 2 ? warmup : 2))
need_wrk
build_driver testdata/clients
postgres_settings='shared_buffers = 2GB
work_mem = 256MB
max_wal_size = 8GB
max_parallel_workers_per_gather = 2
jit = off'
# shellcheck source=cluster.sh
source "$here/cluster.sh"

# Documents one to a line, keys, and the edges as two columns.
make_data() {
	"$program" bench query-documents --documents "$documents" --data "$work/documents.jsonl" >/dev/null
	if [ -n "${FLIGHTS:-}" ]; then
		awk -F, '$4 != "\\N" && $6 != "\\N" { print "{\"_from\":\"airports/" $4 "\",\"_to\":\"airports/" $6 "\"}" }' "$FLIGHTS/routes.dat" >"$work/routes.jsonl"
		awk -F, '$4 != "\\N" && $6 != "\\N" { n["airports/" $4]++ } END { for (a in n) print n[a], a }' "$FLIGHTS/routes.dat" |
			sort -k1,1nr -k2,2 | awk 'NR <= 1000 { print $2 }' >"$work/starts.txt"
	fi
}

load_postgres() {
	psql <<-'SQL'
		CREATE TABLE docs (key text PRIMARY KEY, doc jsonb NOT NULL);
		CREATE TABLE routes (id bigserial PRIMARY KEY, doc jsonb NOT NULL);
		CREATE TABLE starts (id text PRIMARY KEY);
	SQL
	# A line of JSON is not a line of COPY's text format: backslashes would be taken for its own.
	psql -c 'CREATE UNLOGGED TABLE raw (line jsonb)' -c "\\copy raw FROM '$work/documents.jsonl' WITH (FORMAT csv, QUOTE E'\\x01', DELIMITER E'\\x02')"
	psql -c "INSERT INTO docs SELECT line->>'_key', line - '_key' FROM raw" -c 'DROP TABLE raw'
	if [ -n "${FLIGHTS:-}" ]; then
		psql -c "\\copy routes (doc) FROM '$work/routes.jsonl' WITH (FORMAT csv, QUOTE E'\\x01', DELIMITER E'\\x02')" \
			-c "\\copy starts FROM '$work/starts.txt'"
	fi
	psql -c "CREATE INDEX ON docs ((doc->>'name'))" -c "CREATE INDEX ON routes ((doc->>'_from'))" -c "CREATE INDEX ON routes ((doc->>'_to'))"
	psql -c 'VACUUM ANALYZE' -c CHECKPOINT
	psql -o /dev/null -c 'CREATE EXTENSION pg_prewarm' -c "SELECT pg_prewarm(oid) FROM pg_class WHERE relname LIKE 'docs%'"
}

# lookups NAME SQL: a prepared query by pgbench, with the server's processor time beside it.
lookups() {
	local before used rate
	printf '%s\n' "\\set k random(0, $((documents - 1)))" "$2" >"$work/lookup.sql"
	run() { "$bin/pgbench" -h 127.0.0.1 -p "$pg_port" -U bench -n -M prepared -c 8 -j 2 -T "$1" -f "$work/lookup.sql" postgres 2>/dev/null; }
	run "$warmup" >/dev/null
	eventually no_backends
	before=$(backends_seconds)
	run "$seconds" >"$work/pgbench.txt"
	eventually no_backends
	used=$(awk '/actually processed/ { print $NF }' "$work/pgbench.txt")
	rate=$(awk '/^tps/ { print $3 }' "$work/pgbench.txt")
	# Backends have ended with their connections: their time is the server's children's.
	say "{\"name\":\"postgres-$1\",\"figures\":{\"per_second\":$rate,\"server_cpu_us\":$(awk -v a="$before" -v b="$(backends_seconds)" -v n="$used" 'BEGIN { printf "%.2f", (b - a) * 1e6 / n }')}}"
}

backends_seconds() { tree_seconds "$postgres_pid"; }

# timed NAME SQL [RUNS]: the median of five runs, result thrown away. Queries that take many seconds run once in a round.
timed() {
	local runs=${3:-5} ms
	ms=$(for _ in $(seq "$runs"); do psql -o /dev/null -c '\timing on' -c "$2" || exit; done | awk '/^Time:/ { print $2 }' | sort -n | sed -n "$(((runs + 1) / 2))p")
	say "{\"name\":\"postgres-$1\",\"figures\":{\"ms\":$ms}}"
}

run_postgres() {
	timed collect "SELECT doc->>'city', count(*), avg((doc->>'visits')::float8) FROM docs GROUP BY 1"
	[ -n "${FLIGHTS:-}" ] || return 0
	timed twohop-recursive "SELECT s.id, (WITH RECURSIVE r(v, d) AS (SELECT s.id, 0 UNION SELECT e.doc->>'_to', r.d + 1 FROM r JOIN routes e ON e.doc->>'_from' = r.v WHERE r.d < 2) SELECT count(DISTINCT v) FROM r WHERE d > 0) FROM starts s" 1
	timed twohop-join "SELECT s.id, (SELECT count(*) FROM (SELECT a.doc->>'_to' FROM routes a WHERE a.doc->>'_from' = s.id UNION SELECT b.doc->>'_to' FROM routes a JOIN routes b ON b.doc->>'_from' = a.doc->>'_to' WHERE a.doc->>'_from' = s.id) t) FROM starts s" 1
}

load_sqlite() {
	sqlite3 -bail "$work/bench.sqlite" >/dev/null <<-SQL
		PRAGMA journal_mode = OFF;
		CREATE TABLE docs (doc text);
		.mode ascii
		.separator "\001" "\n"
		.import $work/documents.jsonl docs
	SQL
}

run_sqlite() {
	local ms
	ms=$(sqlite3 -bail "$work/bench.sqlite" <<-'SQL' | awk '/^Run Time/ { print $4 * 1000 }'
		PRAGMA cache_size = -2000000;
		SELECT count(doc) FROM docs;
		.timer on
		SELECT json_extract(doc, '$.city'), count(*), avg(json_extract(doc, '$.visits')) FROM docs GROUP BY 1;
	SQL
	)
	say "{\"name\":\"sqlite-collect\",\"figures\":{\"ms\":$ms}}"
}

# The first round loads the data folder, and later ones reuse it.
run_in_process() {
	"$program" bench queries --data "$work/selvedge" --documents "$documents" --duration "${seconds}s" --warmup "${warmup}s" ${FLIGHTS:+--flights "$FLIGHTS"} |
		tee -a "$results"
}

# http_lookups NAME FIELD: lookups through HTTP from wrk, with the server's processor time beside it.
http_lookups() {
	local before used figures
	hit() { wrk -t2 -c8 -d"$1"s -s "$here/query.lua" -H "Authorization: apikey $key" "$location_url/_fabric/_system/_api/cursor" -- "$2" "$documents" | awk '/^figures/ { $1 = ""; print }'; }
	hit "$warmup" "$2" >/dev/null
	before=$(tree_seconds "$location_pid")
	read -ra figures <<<"$(hit "$seconds" "$2")"
	used=$(difference "$before" "$(tree_seconds "$location_pid")")
	say "{\"name\":\"$1\",\"figures\":{\"per_second\":${figures[1]},\"p50_ms\":${figures[2]},\"p99_ms\":${figures[3]},\"failures\":${figures[4]},\"server_cpu_us\":$(awk -v u="$used" -v n="${figures[0]}" 'BEGIN { printf "%.2f", u * 1e6 / n }')}}"
	[ "${figures[4]}" = 0 ] || { echo "queries over HTTP failed" >&2; exit 1; }
}

# The server gets a copy of the loaded folder. Reading each document through the index fills its caches, as pg_prewarm fills PostgreSQL's.
start_http() {
	cp -a "$work/selvedge" "$work/http"
	sync -f "$work"
	start_cached "$work/http"
	api POST /cursor '{"query":"FOR d IN places FILTER d.name > \"\" LET stored = DOCUMENT(d._id) FILTER stored == null RETURN 1"}' >/dev/null
	eventually resting "$location_pid"
}

run_go_clients() {
	local lookup
	for lookup in point indexed; do
		go_client "$location_url" "$location_pid" -records "$documents" "$lookup" | tee -a "$results"
		go_client "postgres://bench@127.0.0.1:$pg_port/postgres?sslmode=disable" "$postgres_pid" -records "$documents" "$lookup" | tee -a "$results"
	done
}

make_data
load_sqlite &
load_postgres
wait $!
rm "$work/documents.jsonl"
for round in $(seq "$rounds"); do
	run_in_process
	run_postgres
	[ "$round" -gt 1 ] || start_http
	http_lookups query-point-http _key
	lookups point "SELECT doc FROM docs WHERE key = 'k' || :k;"
	http_lookups query-indexed-http name
	lookups indexed "SELECT doc FROM docs WHERE doc->>'name' = 'Place ' || lpad((:k)::text, 9, '0');"
	run_go_clients
	run_sqlite
done
