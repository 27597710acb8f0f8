#!/usr/bin/env bash
# A vector index against pgvector's HNSW: the time to build each, and searches a second at a recall of 0.95.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl VECTORS=N DIMENSION=N vectors.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
rounds=${1:-3} vectors=${VECTORS:?how many vectors} dimension=${DIMENSION:?their dimension} writers=8
build_driver testdata/clients
POSTGRES_BIN=${PGVECTOR_BIN:-$(dirname "$(command -v postgres)")}
[ -x "$POSTGRES_BIN/postgres" ] || { echo "set PGVECTOR_BIN to the bin folder of a PostgreSQL with pgvector, as conda-forge has it" >&2; exit 1; }
# The graph is built in memory on all cores. Table and index fit the buffers.
postgres_settings="shared_buffers = 3GB
maintenance_work_mem = 3GB
max_parallel_maintenance_workers = $(nproc)
max_wal_size = 8GB
enable_seqscan = off
jit = off"
# shellcheck source=cluster.sh
source "$here/cluster.sh"
SELVEDGE_LIMITS_SEARCH_CACHE=512MiB start_cached "$work/selvedge"

# on_both WORKLOAD
on_both() {
	local flags=(-records "$vectors" -dimension "$dimension" -neighbours "$work/neighbours.json" "$1")
	go_client "$location_url" "$location_pid" "${flags[@]}"
	go_client "postgres://bench@127.0.0.1:$pg_port/postgres?sslmode=disable" "$postgres_pid" "${flags[@]}"
}

# build_index SYSTEM PID COMMAND...: the time includes what the server goes on doing in the background.
build_index() {
	local began before
	eventually resting "$location_pid"
	began=$(date +%s.%N) before=$(tree_seconds "$2")
	"${@:3}" >/dev/null
	eventually resting "$2"
	say "$(printf '{"name":"%s","figures":{"build_seconds":%s,"build_cpu_seconds":%s}}' "$1-vectors-$dimension" \
		"$(difference "$began" "$(date +%s.%N)")" "$(difference "$before" "$(tree_seconds "$2")")")"
}

api POST /collection '{"name":"items"}' >/dev/null
psql -c 'CREATE EXTENSION vector' -c 'CREATE EXTENSION pg_prewarm' \
	-c "CREATE TABLE items (key text PRIMARY KEY, v vector($dimension))" -c 'ALTER TABLE items ALTER v SET STORAGE PLAIN'
note pgvector "pgvector $(psql -c "SELECT extversion FROM pg_extension WHERE extname = 'vector'")"
on_both vectors-load >/dev/null
psql -c 'VACUUM ANALYZE' -c CHECKPOINT
build_index selvedge "$location_pid" api POST '/index?collection=items' \
	"{\"type\":\"vector\",\"fields\":[\"v\"],\"params\":{\"metric\":\"cosine\",\"dimension\":$dimension}}"
build_index postgres "$postgres_pid" psql -c 'CREATE INDEX ON items USING hnsw (v vector_ip_ops)'
psql -o /dev/null -c CHECKPOINT -c "SELECT pg_prewarm(oid) FROM pg_class WHERE relname LIKE 'items%'"
for _ in $(seq "$rounds"); do
	on_both vectors-search | sed -u "s/go-vectors-search/vectors-$dimension/" | tee -a "$results"
done
