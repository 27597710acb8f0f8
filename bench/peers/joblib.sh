# The large jobs of jobs.sh and lifecycle.sh; sourced after lib.sh, not run. The caller sets count, and the process ids in servers.
build_driver sidewriter
export SELVEDGE_API_KEY=$key

# people prints documents of 600 bytes. Their addresses are unique, and unrelated to the order of their keys.
people() {
	awk -v count="$count" 'BEGIN {
		while (length(text) < 499) text = text "the selvedge is the self finished edge of a woven fabric "
		text = substr(text, 1, 499)
		for (i = 0; i < count; i++)
			printf "{\"_key\":\"k%09d\",\"email\":\"user%09d@example.com\",\"team\":\"t%03d\",\"visits\":1000000,\"text\":\"%s\"}\n", i, i * 61803389 % 100000007, i % 1000, text
	}'
}

cli() { "$program" "$@" --url "$location_url"; }

# expect WANTED GOT
expect() { [ "$1" = "$2" ] || { echo "got ${2:0:300}, want $1" >&2; return 1; }; }

# answer QUERY prints its rows.
answer() { cli query --stream --max-runtime 1h --output jsonl "$1"; }

create_collections() {
	local name
	for name in people teams side; do api POST /collection "{\"name\":\"$name\"}" >/dev/null; done
	seq -f '{"_key":"t%03g"}' 0 999 | cli import - --format jsonl --to teams --quiet >/dev/null
}

# tracked ARGUMENT... runs a command whose own memory counts.
tracked() { /usr/bin/time -f %M -a -o "$work/peaks" "$program" "$@"; }

job_idle() { sleep "$warmup"; }
job_import() { people | tracked import - --format jsonl --to people --quiet --url "$location_url"; }
job_index() { cli index create people email --name email; }
job_unique() { cli collection promise add people --unique email --wait 2h; }
job_reference() { cli collection promise add people --reference team=teams --wait 2h; }
# A filter after the LIMIT reads each sorted document without sending it, and no index has this order.
job_sort() { expect 1 "$(answer "FOR p IN people SORT p.team, p.email LIMIT 0, 1000000000 FILTER p._key == 'k000000007' RETURN p" | wc -l)"; }
job_group() { expect "$count" "$(answer "FOR p IN people COLLECT t = p.team, e = p.email WITH COUNT INTO n COLLECT AGGREGATE total = SUM(n) RETURN total")"; }
job_update() { cli query --batched visits 'FOR p IN people UPDATE p WITH {visits: p.visits + 1} IN people'; }
job_backup() { cli backup "$work/backup"; }
job_restore() { tracked restore "$work/backup" --data "$work/restored" --alone; }
job_truncate() { cli collection truncate people --yes; }
job_drop() { cli collection drop people --yes; }

all_seconds() { for pid in "${servers[@]}"; do tree_seconds "$pid" && echo; done | awk '{ total += $1 } END { print total }'; }

# settle waits for replication and compactions, which belong to the job that has caused them. The side writer alone takes less.
settle() {
	local before
	while before=$(all_seconds) && sleep 2 && awk -v a="$before" -v b="$(all_seconds)" -v n="${#servers[@]}" 'BEGIN { exit (b - a < 0.35 * n) }'; do :; done
}

# measure PREFIX JOB runs a job and its aftermath with a writer beside it at the first location.
measure() {
	local pid before began side
	sync -f "$work" # the writes of other programs would delay the writer's syncs
	for pid in "${servers[@]}"; do echo 5 >"/proc/$pid/clear_refs"; done # resets the peak of its memory
	: >"$work/peaks"
	before=$(all_seconds) began=$EPOCHREALTIME
	side=$({ "job_$2" && echo "$EPOCHREALTIME" >"$work/answered" && settle; } | "$tools/sidewriter" "$location_url/_api/document/side")
	for pid in "${servers[@]}"; do awk '/^VmHWM/ { print $2 }' "/proc/$pid/status" >>"$work/peaks"; done
	say "{\"name\":\"$1-$2\",\"figures\":{\"seconds\":$(difference "$began" "$(<"$work/answered")"),\"cpu_s\":$(difference "$before" "$(all_seconds)"),\"peak_mib\":$(($(sort -n "$work/peaks" | tail -1) / 1024)),$side}}"
	expect 0 "$(figure failed "$side")"
}

# has_updated checks that each document was updated once.
has_updated() { expect "$count" "$(answer 'FOR p IN people FILTER p.visits == 1000001 COLLECT WITH COUNT INTO n RETURN n')"; }
