#!/usr/bin/env bash
# Durable inserts over HTTP with and without an inverted index.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl TEXTS=300000 textinsert.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=textlib.sh
source "$here/textlib.sh"

# insert plain|indexed
insert() {
	local acknowledged ended_at merging stored
	start_empty
	[ "$1" = plain ] || create_index
	post_lines /document/texts "$work/documents.jsonl" "$writers" "$warmup"
	acknowledged=$requests
	await_merged
	post_lines /document/texts "$work/documents.jsonl" "$writers" "$seconds"
	ended_at=$EPOCHREALTIME acknowledged=$((acknowledged + requests))
	await_merged
	merging=$(difference "$ended_at" "$merged_at")
	end_hard "$location_pid"
	start_location "$work/selvedge" "${location_url##*:}"
	stored=$(figure count "$(api GET /collection/texts/count)")
	end_hard "$location_pid"
	[ "$stored" -ge "$acknowledged" ] || { echo "$stored of $acknowledged acknowledged texts have survived a kill" >&2; exit 1; }
	say "{\"name\":\"text-insert-$1\",\"figures\":{\"per_second\":$(awk "BEGIN { print $requests / ($elapsed + $merging) }"),\"merging_s\":$merging,\"p99_ms\":$p99}}"
}

write_texts "${TEXTS:?number of texts}"
as_documents >"$work/documents.jsonl"
for _ in $(seq "${1:-3}"); do
	insert plain
	insert indexed
done
