# The texts and queries of text.sh, textinsert.sh and textmemory.sh; sourced after lib.sh, not run.
dictionary=${GCIDE:-/usr/share/dictd/gcide.dict.dz}
[ -r "$dictionary" ] || { echo "install dict-gcide, or name its gcide.dict.dz in GCIDE" >&2; exit 1; }
need_wrk
export LC_ALL=C SELVEDGE_API_KEY=$key
query_count=${BENCH_TEXT_QUERIES:-1000}
short=${BENCH_SHORT:-10} short_warmup=$((warmup < 2 ? warmup : 2))
kinds=(one any all mixed)

# write_texts COUNT: the paragraphs of the dictionary in pieces of up to three lines, without markup. They repeat if there are too few.
write_texts() {
	gzip -dc <"$dictionary" | awk -v count="$1" '
		function flush() {
			if (split(text, words, " ") >= 3) texts[n++] = substr(text, 2)
			text = ""; lines = 0
		}
		/^ *(\[[^]]*\])? *$/ { flush(); next }
		{ gsub(/\\[^\\]*\\/, ""); gsub(/[^A-Za-z0-9,.;:]+/, " "); $1 = $1; text = text " " $0 }
		++lines == 3 { flush() }
		END { for (i = 0; i < count; i++) print texts[i % n] }' >"$work/texts"
}

# write_queries STOP_WORDS_FILE: draws two different words from evenly spaced texts, and writes the requests of each kind.
write_queries() {
	awk -v count="$query_count" -v total="$(wc -l <"$work/texts")" -v stop_file="$1" '
		function below(n) { seed = seed * 16807 % 2147483647; return seed % n } # rand differs between versions of awk
		BEGIN { seed = 1; while ((getline word <stop_file) > 0) stop[word] }
		drawn < count && NR > drawn * total / count {
			n = 0; split("", seen)
			for (i = split(tolower($0), words, /[^a-z0-9]+/); i > 0; i--)
				if (words[i] ~ /^[a-z][a-z][a-z]+$/ && !(words[i] in stop) && !seen[words[i]]++) usable[n++] = words[i]
			if (n < 2) next
			first = below(n); drawn++
			print usable[first], usable[(first + 1 + below(n - 1)) % n]
		}' "$work/texts" >"$work/words"
	query_count=$(wc -l <"$work/words")
	local kind
	for kind in "${kinds[@]}"; do
		words_of "$kind" | sed "s/.*/{\"query\":\"$(statement_of "$kind")\",\"bindVars\":{\"q\":\"&\"}}/" >"$work/$kind.jsonl"
	done
}

# words_of KIND
words_of() { awk -v kind="$1" '{ print kind == "one" || kind == "mixed" && NR % 2 ? $1 : $0 }' "$work/words"; }

# statement_of KIND
statement_of() {
	local condition="d.body IN TOKENS(@q, 'text_en')"
	[[ $1 = one || $1 = any ]] || condition="TOKENS(@q, 'text_en') ALL == d.body"
	echo "FOR d IN texts SEARCH $condition SORT BM25(d) DESC LIMIT 10 RETURN d._key"
}

as_documents() { sed 's/.*/{"body":"&"}/' "$work/texts"; }

start_empty() {
	rm -rf "$work/selvedge"
	start_location "$work/selvedge" "$(free_port "$first_port")"
	api POST /collection '{"name":"texts"}' >/dev/null
}

import_texts() { as_documents | "$program" import - --format jsonl --to texts --quiet --url "$location_url" >/dev/null; }
create_index() { api POST '/index?collection=texts' '{"type":"inverted","fields":["body"],"analyzer":"text_en"}' >/dev/null; }

# await_merged sets merged_at to the time from which the location has had no pending entries and no background work.
await_merged() {
	local pending
	while :; do
		merged_at=$EPOCHREALTIME
		pending=$(curl -fsS -H "Authorization: apikey $key" "$location_url/metrics" | awk '/^selvedge_search_pending_entries/ { n += $NF } END { print n + 0 }')
		if resting "$location_pid" && [ "$pending" = 0 ]; then return; fi
	done
}

# post_lines PATH FILE CONNECTIONS SECONDS: sets requests, rate, p99 and elapsed.
post_lines() {
	local failed
	read -r _ requests rate p99 elapsed failed < <(wrk -t1 -c"$3" -d"$4"s --timeout 60s -s "$here/lines.lua" -H "Authorization: apikey $key" \
		"$location_url/_fabric/_system/_api$1" -- "$2" | grep ^figures)
	[ "$failed" = 0 ] || { echo "$failed of $requests requests to $1 have failed" >&2; return 1; }
}

# search_over_http PREFIX
search_over_http() {
	local kind
	for kind in "${kinds[@]}"; do
		post_lines /cursor "$work/$kind.jsonl" 8 "$short_warmup"
		post_lines /cursor "$work/$kind.jsonl" 8 "$short"
		say "{\"name\":\"$1-$kind\",\"figures\":{\"per_second\":$rate,\"p99_ms\":$p99}}"
	done
}
