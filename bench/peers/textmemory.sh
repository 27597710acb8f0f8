#!/usr/bin/env bash
# The peak memory of a location that imports, indexes and searches many texts, against the size of its caches.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl TEXTS=3000000 textmemory.sh
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
# shellcheck source=textlib.sh
source "$here/textlib.sh"
store_mib=256 record_mib=128 search_mib=${BENCH_SEARCH_CACHE_MIB:-256}
export SELVEDGE_LIMITS_CACHE=${store_mib}MiB SELVEDGE_LIMITS_RECORD_CACHE=${record_mib}MiB SELVEDGE_LIMITS_SEARCH_CACHE=${search_mib}MiB

# peak STEP COMMAND...
peak() {
	local began=$EPOCHREALTIME mib
	echo 5 >"/proc/$location_pid/clear_refs" # resets the peak
	"${@:2}"
	await_merged
	mib=$(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$location_pid/status")
	say "{\"name\":\"text-memory-$1\",\"figures\":{\"peak_mib\":$mib,\"caches_mib\":$((store_mib + record_mib + search_mib)),\"seconds\":$(difference "$began" "$merged_at")}}"
}

write_texts "${TEXTS:?number of texts}"
write_queries /dev/null
start_empty
peak import import_texts
peak build create_index
peak search search_over_http text-large
