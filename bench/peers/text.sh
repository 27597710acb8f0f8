#!/usr/bin/env bash
# Ranked text search and index builds against PostgreSQL and SQLite FTS5.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl TEXTS=300000 text.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=textlib.sh
source "$here/textlib.sh"
build_driver testdata/clients
postgres_settings='maintenance_work_mem = 1GB
work_mem = 64MB
plan_cache_mode = force_generic_plan
jit = off'
# shellcheck source=cluster.sh
source "$here/cluster.sh"

sqlite() { sqlite3 -bail -cmd 'PRAGMA cache_size = -512000' "$work/texts.sqlite" "$@"; }

load_peers() {
	psql <<-SQL
		CREATE TABLE raw (id serial, body text);
		CREATE TABLE words (id serial, a text, b text);
		\\copy raw (body) FROM '$work/texts'
		\\copy words (a, b) FROM '$work/words' (DELIMITER ' ')
		CREATE TABLE queries AS SELECT id, to_tsquery('english', a) AS "one", to_tsquery('english', a || '|' || b) AS "any",
			to_tsquery('english', a || '&' || b) AS "all", to_tsquery('english', CASE id % 2 WHEN 1 THEN a ELSE a || '&' || b END) AS "mixed" FROM words;
		ALTER TABLE queries ADD PRIMARY KEY (id);
	SQL
	sqlite <<-SQL
		CREATE TABLE raw (body text);
		CREATE TABLE words (a text, b text);
		.import $work/texts raw
		.separator " "
		.import $work/words words
		CREATE TABLE queries AS SELECT a AS "one", a || ' OR ' || b AS "any", a || ' AND ' || b AS "all", iif(rowid % 2, a, a || ' AND ' || b) AS "mixed" FROM words;
	SQL
}

# say_build NAME BEGAN ENDED
say_build() { say "{\"name\":\"$1-build\",\"figures\":{\"seconds\":$(difference "$2" "$3")}}"; }

# search_from_go KIND URL PID STATEMENT: reads the words from the standard input.
search_from_go() {
	seconds=$short warmup=$short_warmup go_client "$2" "$3" -statement "$4" text | sed "s/go-text/&-$1/" | tee -a "$results"
}

run_selvedge() {
	local began kind result
	start_empty
	import_texts
	await_merged
	began=$EPOCHREALTIME
	create_index
	await_merged
	say_build text "$began" "$merged_at"
	search_over_http text-http
	echo '{"query":"RETURN 1"}' >"$work/constant.jsonl"
	post_lines /cursor "$work/constant.jsonl" 8 "$short"
	say "{\"name\":\"text-http-constant\",\"figures\":{\"per_second\":$rate}}"
	for kind in "${kinds[@]}"; do
		words_of "$kind" | search_from_go "$kind" "$location_url" "$location_pid" "$(statement_of "$kind")"
	done
	end_hard "$location_pid"
	for kind in "${kinds[@]}"; do
		result=$("$program" bench query-list --data "$work/selvedge" --writers 1 --duration "${short}s" --warmup "${short_warmup}s" <"$work/$kind.jsonl")
		say "${result/query-list/text-$kind}"
	done
}

pgbench_rate() {
	"$bin/pgbench" -h 127.0.0.1 -p "$pg_port" -U bench -n -M prepared -c 8 -T "$1" -f "$work/search.sql" postgres | awk '/^tps/ { print $3 }'
}

run_postgres() {
	local began kind query rate operator
	began=$EPOCHREALTIME
	psql -c "CREATE TABLE texts AS SELECT id, to_tsvector('english', body) AS terms FROM raw" -c 'CREATE INDEX ON texts USING gin (terms)'
	say_build postgres-text "$began" "$EPOCHREALTIME"
	psql -c 'VACUUM ANALYZE' -c CHECKPOINT
	for kind in "${kinds[@]}"; do
		query="(SELECT \"$kind\" FROM queries WHERE id = :n)" # pgbench can only draw numbers
		printf '%s\n' "\\set n random(1, $query_count)" "SELECT id FROM texts WHERE terms @@ $query ORDER BY ts_rank(terms, $query) DESC LIMIT 10" >"$work/search.sql"
		pgbench_rate "$short_warmup" >/dev/null
		rate=$(pgbench_rate "$short")
		say "{\"name\":\"postgres-text-$kind\",\"figures\":{\"per_second\":$rate}}"
		[ "$kind" = any ] && operator='|' || operator='&'
		words_of "$kind" | tr ' ' "$operator" | search_from_go "$kind" "postgres://bench@127.0.0.1:$pg_port/postgres?sslmode=disable" "$postgres_pid" \
			"SELECT id FROM texts, to_tsquery('english', \$1) q WHERE terms @@ q ORDER BY ts_rank(terms, q) DESC LIMIT 10"
	done
	psql -c 'DROP TABLE texts'
}

run_sqlite() {
	local began=$EPOCHREALTIME kind statement figures
	sqlite "CREATE VIRTUAL TABLE texts USING fts5(body, content = raw, tokenize = porter); INSERT INTO texts (texts) VALUES ('rebuild')"
	say_build sqlite-text "$began" "$EPOCHREALTIME"
	sqlite "INSERT INTO texts (texts) VALUES ('optimize')"
	for kind in "${kinds[@]}"; do
		# One statement runs all queries, so it is prepared once. Its first run fills the cache.
		statement="SELECT avg((SELECT count(id) FROM (SELECT rowid AS id FROM texts WHERE texts MATCH q.\"$kind\" ORDER BY bm25(texts) LIMIT 10))) FROM queries q;"
		figures=$(printf '%s\n' "$statement" '.timer on' "$statement" | sqlite |
			awk -v n="$query_count" 'NR == 1 { rows = $1 } /^Run Time/ { printf "\"per_second\":%.1f,\"rows\":%s", n / $4, rows }')
		say "{\"name\":\"sqlite-text-$kind\",\"figures\":{$figures}}"
	done
	sqlite 'DROP TABLE texts'
}

note SQLite "SQLite $(sqlite 'SELECT sqlite_version()')"
write_texts "${TEXTS:?number of texts}"
write_queries "$(psql -c "SELECT setting FROM pg_config WHERE name = 'SHAREDIR'")/tsearch_data/english.stop"
load_peers
for _ in $(seq "${1:-3}"); do
	run_selvedge
	run_postgres
	run_sqlite
done
