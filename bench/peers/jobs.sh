#!/usr/bin/env bash
# The processor time of maintenance on a large collection, beside PostgreSQL.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl jobs.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3} count=$((2 * ${BENCH_DOCUMENTS:-1000000}))
# shellcheck source=joblib.sh
source "$here/joblib.sh"
# Both sides get the same memory for a query, little enough for the group to spill too.
export SELVEDGE_LIMITS_QUERY_MEMORY=64MiB
postgres_settings=$'work_mem = 64MB\nhash_mem_multiplier = 1\nmax_parallel_workers_per_gather = 0\njit = off\nautovacuum = off'
# shellcheck source=cluster.sh
source "$here/cluster.sh"

# postgres JOB STATEMENT...: the checkpoint stands for Selvedge's flushes and compactions.
postgres() {
	local before statement
	eventually no_backends
	before=$(tree_seconds "$postgres_pid")
	for statement in "${@:2}" CHECKPOINT; do psql -c "$statement" >/dev/null; done
	eventually no_backends
	say "{\"name\":\"postgres-job-$1\",\"figures\":{\"cpu_s\":$(difference "$before" "$(tree_seconds "$postgres_pid")")}}"
}

# rest_disk lets the disk finish what PostgreSQL has written and deleted. That would count as latency of the next job, or of idling.
rest_disk() { sync -f "$work" && sleep "$warmup"; }

compare() {
	rest_disk
	measure job "$1"
	postgres "$@"
}

for _ in $(seq "$rounds"); do
	start_location "$work/location" "$(free_port "$first_port")"
	servers=("$location_pid")
	create_collections
	rest_disk
	measure job import
	psql -c "CREATE TABLE teams AS SELECT 't' || to_char(i, 'FM000') AS key FROM generate_series(0, 999) i" -c 'ALTER TABLE teams ADD PRIMARY KEY (key)' \
		-c "CREATE TABLE people (key text GENERATED ALWAYS AS (doc->>'_key') STORED PRIMARY KEY, team text GENERATED ALWAYS AS (doc->>'team') STORED, doc jsonb)"
	people | psql -c 'COPY people (doc) FROM STDIN' -c 'VACUUM ANALYZE people' -c CHECKPOINT
	rest_disk
	measure job idle
	compare sort "SELECT doc FROM (SELECT key, doc FROM people ORDER BY doc->>'team', doc->>'email' OFFSET 0) p WHERE key = 'k000000007'"
	compare group "SELECT sum(n) FROM (SELECT count(*) AS n FROM people GROUP BY doc->>'team', doc->>'email') g"
	compare index "CREATE INDEX email ON people ((doc->>'email'))"
	compare update "UPDATE people SET doc = jsonb_set(doc, '{visits}', to_jsonb((doc->'visits')::int + 1))" 'VACUUM people'
	has_updated
	compare unique "CREATE UNIQUE INDEX ON people ((doc->>'email'))"
	# Selvedge indexes the referring field, so PostgreSQL does too.
	compare reference 'CREATE INDEX ON people (team)' 'ALTER TABLE people ADD FOREIGN KEY (team) REFERENCES teams'
	psql -c 'DROP TABLE people, teams'
	end_hard "$location_pid"
	rm -rf "$work/location"
done
