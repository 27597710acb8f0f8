# The parts of bench/run.sh; sourced, not run. A part appends lines of JSON to $RESULTS, and keeps its data in $folder.
seconds=${BENCH_SECONDS:-30} warmup=${BENCH_WARMUP:-10} rounds=${BENCH_ROUNDS:-3} short=${BENCH_SHORT:-10}
short_warmup=$((warmup < 2 ? warmup : 2))
events=${BENCH_EVENTS:-3000000} documents=${BENCH_DOCUMENTS:-1000000}
compared="$rounds × $seconds s after $warmup s" brief="$short s after $short_warmup s"

sections=(world comparisons core import streams mqtt compute applications streaming promises roles machines forwarding planet regions sharding capacity text vectors files resp jobs)
declare -A parts_of=(
	[world]=world
	[comparisons]='insert three-servers set queries ycsb jetstream visibility catch-up apply release'
	[core]='insert set queries reads replicate bootstrap series footprint console'
	[import]=import
	[streams]='sockets idle-streams live-queries'
	[mqtt]=mqtt
	[compute]='functions pipelines'
	[applications]='applications many-functions'
	[streaming]='keyed incremental deliveries flink most-keys devices'
	[promises]='commits bulk'
	[roles]='permissions idle-fabrics'
	[machines]='three-machines shipping'
	[forwarding]=forwarding
	[planet]='many-locations born simulator trees'
	[regions]=regions
	[sharding]=sharding
	[capacity]='capacity set-move'
	[text]='text-search text-insert text-memory'
	[vectors]='vectors-128 vectors-768'
	[files]=files
	[resp]=resp
	[jobs]='maintenance lifecycle'
)

# What is built or installed for a part. ./PACKAGE stands for its test binary.
declare -A needs=(
	[world]='testdata/world mongodb'
	[queries]=testdata/clients
	[ycsb]='testdata/clients mongodb'
	[jetstream]=testdata/jetstream
	[reads]=./fabric/sequencer
	[series]=./series
	[console]=browser
	[mqtt]=mqttload
	[functions]='./compute/quickjs ./compute/sandbox'
	[pipelines]=./compute/pipeline/flow
	[applications]='./cmd/selvedge ./api/enduser ./api/membership ./compute/quickjs'
	[many-functions]='./cmd/selvedge zod'
	[keyed]=./fabric
	[flink]=flink
	[devices]=./apptest
	[commits]=./fabric
	[permissions]='./gateway/http ./access/guard'
	[idle-fabrics]=./node
	[three-machines]=./apptest
	[forwarding]=./apptest
	[sharding]=./apptest
	[capacity]=./apptest
	[set-move]=./apptest
	[text-search]=testdata/clients
	[vectors-128]=testdata/clients
	[vectors-768]=testdata/clients
	[files]='slowlink client'
	[shipping]=./node
	[maintenance]=sidewriter
	[lifecycle]=sidewriter
)

# record keeps results, and fails if there are none.
record() { tee -a "$RESULTS" | grep .; }

# lengths TEXT: the rounds and sizes of this part, for the Run line.
lengths() { printf '{"name":"machine","notes":{"part":"%s","lengths":"%s"}}\n' "$part" "$1" >>"$RESULTS"; }

# bench WORKLOAD FLAG...
bench() { (cd "$folder" && "$PROGRAM" bench "$1" --duration "${short}s" --warmup "${short_warmup}s" --port "${BENCH_PORT:-18400}" "${@:2}") | record; }

in_rounds() { for _ in $(seq "$rounds"); do "$@"; done; }

# peer SCRIPT LENGTHS
peer() {
	lengths "$2"
	"bench/peers/$1.sh" "$rounds"
}

test_binary() { echo "$tools/${1##*/}.test"; }

# go_test PACKAGE FLAG...: prints the output of the package's test binary, to standard error if it fails.
go_test() {
	local output
	output=$(cd "$1" && TMPDIR=$folder SELVEDGE_BINARY=$PROGRAM "$(test_binary "$1")" -test.timeout 30m "${@:2}") || { echo "$output" >&2; return 1; }
	echo "$output"
}

# go_bench PACKAGE PATTERN FLAG...: the result go-NAME has the time of an operation as "us" and "ms", and each metric under its unit.
go_bench() {
	go_test "$1" -test.run '^$' -test.bench "$2" "${@:3}" | awk '/^Benchmark/ && NF >= 4 {
		name = substr($1, 10); sub(/-[0-9]+$/, "", name)
		printf "{\"name\":\"go-%s\",\"figures\":{\"iterations\":%s", name, $2
		for (i = 3; i < NF; i += 2) {
			if ($(i + 1) == "ns/op") printf ",\"us\":%g,\"ms\":%g", $i / 1e3, $i / 1e6
			else printf ",\"%s\":%s", $(i + 1) == "events/s" ? "events_per_second" : $(i + 1), $i
		}
		print "}}"
	}' | record
}

part_insert() { peer postgres "$compared"; }
part_three_servers() { peer three "$compared"; }
part_release() { peer release "$compared for inserts, $rounds × $brief for lookups among $documents documents"; }
part_set() { peer redis "$compared"; }
part_queries() { peer queries "$rounds × $brief, $documents documents"; }
part_ycsb() { peer ycsb "$compared, ${BENCH_RECORDS:-1000000} records"; }
part_jetstream() { peer jetstream "$compared, ${BENCH_MESSAGES:-1000000} messages"; }
part_import() { peer copy "$rounds × ${BENCH_ROWS:-1000000} rows"; }
part_mqtt() { peer mosquitto "$compared, ${BENCH_CONNECTIONS:-10000} connections for ${BENCH_FLEET_SECONDS:-60} s"; }
part_flink() { peer flink "$rounds × $events events"; }
part_bulk() { peer bulk "$rounds × 30000 documents"; }
part_regions() { bench/regions.sh "$RESULTS"; }

part_world() {
	local before steady flood cut systems postgres couchdb
	read -r before steady flood cut <<<"${BENCH_WORLD:-5 25 5 60}"
	read -ra systems <<<"${BENCH_WORLD_SYSTEMS:-selvedge selvedge-failover postgres-primary postgres-logical mongodb couchdb}"
	[ "$(stat -f -c %T "$folder")" != tmpfs ] || { echo "$folder is in memory: set BENCH_DIR to a folder on a disk" >&2; return 1; }
	postgres=$(conda_postgres)
	couchdb=$(conda_package couchdb=3.3.1)
	find_mongodb
	chmod 755 "$folder" # PostgreSQL may run as another user
	lengths "$steady s of steady load after $before s, $flood s of full load, a cut of $cut s"
	"$tools/world" -dir "$folder" -port "${BENCH_PORT:-18400}" -warmup "${before}s" -steady "${steady}s" -flood "${flood}s" -cut "${cut}s" \
		-selvedge "$PROGRAM" -postgres "$postgres/bin" -mongod "$MONGOD" -couchdb "$couchdb/lib/couchdb" "${systems[@]}" >>"$RESULTS"
	"$PROGRAM" bench report "$RESULTS" docs/images/world.svg --part world-chart
}

part_visibility() {
	lengths "$compared"
	in_rounds bench visibility --wan real --rate 1000 --duration "${seconds}s" --warmup "${warmup}s"
}

part_catch_up() {
	lengths "$rounds × $documents entries"
	in_rounds bench catch-up --documents "$documents" --rate 1000
}

part_apply() {
	lengths "$rounds × $brief"
	in_rounds bench apply
}

part_reads() {
	lengths "$brief"
	bench read --documents 100000 --writers 16
	bench read-http --documents 100000 --rate 2000
	go_test ./fabric/sequencer -test.run '^$' -test.bench 'Sequence$' -test.benchmem -test.count "$rounds" |
		awk '/^BenchmarkSequence/ { printf "{\"name\":\"sequencer\",\"figures\":{\"us_per_commit\":%.3f,\"allocs_per_commit\":%d}}\n", $3 / 1000, $7 }' | record
}

part_replicate() {
	lengths "$brief"
	bench wire
	bench replicate --rate 4000
	grep -q commits_per_second "$RESULTS" || bench replicate --rate 1500 # the search only goes upwards
}

part_bootstrap() {
	lengths "$documents documents"
	bench bootstrap --documents "$documents" --rate 500
}

part_series() {
	lengths "$brief"
	go_test ./series -test.v -test.run 'BlocksAreSmall$' |
		awk '/bytes a point/ { n = $0; sub(/ bytes a point.*/, "", n); sub(/.*: /, "", n); if (/machine/) m = n; if (/counter/) c = n; if (/gauge/) g = n }
			END { if (m && c && g) printf "{\"name\":\"series\",\"figures\":{\"machine_bytes\":%s,\"counter_bytes\":%s,\"gauge_bytes\":%s}}\n", m, c, g }' | record
	bench points
	bench rollups
}

part_footprint() {
	lengths "$short s after 2 s"
	bench footprint --warmup 2s
}

part_console() {
	(cd apptest/console && SELVEDGE_BINARY=$PROGRAM FIGURES=$folder/figures node run.mjs speed)
	git ls-files console/index.html console/style.css console/app console/pages console/vendor | grep -vE 'package|build\.mjs' | while read -r name; do
		gzip -9c "$name" | wc -c
	done | awk '{ n += $1 } END { printf "{\"name\":\"console-files\",\"figures\":{\"compressed_mib\":%.3f}}\n", n / 1048576 }' | record
	node -e '
		for (const line of require("fs").readFileSync(process.argv[1], "utf8").trim().split("\n")) {
			const { what, ...figures } = JSON.parse(line)
			const name = what.startsWith("first view") ? "console-first-view" : "console-planet-" + what.match(/(\d+) locations/)[1]
			console.log(JSON.stringify({ name, figures }))
		}' "$folder/figures" | record
}

part_sockets() {
	lengths "$brief"
	bench publish-single --writers 64
	bench publish-ahead --writers 1024
	bench subscribe --locations 1 --rate 20000
	bench subscribe --locations 2 --wan real --rate 1000
	bench subscribers
}

part_idle_streams() { bench streams --documents 100000; }

part_live_queries() {
	lengths "$brief"
	bench live-queries --writers 16
}

part_functions() {
	lengths "$brief, $((2 * short)) s beside another function"
	go_bench ./compute/quickjs 'WarmCall$' -test.count "$rounds"
	go_bench ./compute/sandbox 'Process$' -test.count "$rounds"
	bench functions
	bench functions-beside --duration "$((2 * short))s" --rate 200
}

part_pipelines() {
	lengths "$brief"
	go_bench ./compute/pipeline/flow '(Filter|TumblingWindowOf10000Keys|Pattern)$' -test.count "$rounds"
	bench pipelines
}

part_applications() {
	lengths "$rounds × 1 s"
	go_bench ./cmd/selvedge 'UnchangedApply|SaveToAnswer' -test.count "$rounds"
	go_bench ./api/enduser CachedToken -test.count "$rounds"
	go_bench ./api/membership 'MillionMemberships/./^10$' -test.count "$rounds"
	go_bench ./compute/quickjs 'ColdStart|WarmCall|FirstUse' -test.count "$rounds"
}

part_many_functions() {
	lengths "$rounds × 10 times"
	in_rounds go_bench ./cmd/selvedge ManyFunctions -test.benchtime 10x
}

# In the next four parts the warm-up is a pause for compactions, which must not shrink with BENCH_WARMUP.
part_keyed() {
	lengths "$events events"
	bench keyed --warmup 2s --documents "$events" --keys 1000
	bench keyed --warmup 2s --documents "$events" --keys 1000 --placement key
	bench keyed --warmup 2s --documents "$events" --keys 100000
	bench sliding --warmup 2s --documents $((events / 10))
	go_test ./fabric -test.run '^$' -test.bench 'CellsApplied$' -test.benchtime 400x |
		awk '$6 == "cells/core-s" { printf "{\"name\":\"cells\",\"figures\":{\"per_core_second\":%.0f}}\n", $5 }' | record
}

part_most_keys() { bench keyed --warmup 2s --documents 20000000 --keys 10000000; }

part_incremental() {
	lengths "$short s"
	bench live-grouped --warmup 10s --documents 100000
	bench live-grouped --warmup 2s --documents 10000
	bench materialized-join --warmup 2s --documents 100000
}

part_deliveries() {
	bench parked --warmup 2s --documents 1000000
	bench backlog --warmup 2s --documents 1000000
	bench sinks --warmup 2s --documents 20000
}

part_devices() {
	export SELVEDGE_TEST_DEVICES=${BENCH_DEVICES:-1000000}
	lengths "$SELVEDGE_TEST_DEVICES devices"
	go_test ./apptest -test.v -test.run '^TestManyDevices$' | sed -n 's/.*at most \([0-9]*\) MiB resident.*/\1/p' | sort -n |
		sed -n '$s/.*/{"name":"devices","figures":{"peak_mib":&}}/p' | record
}

part_commits() {
	lengths "$rounds × 30000 commits"
	go_bench ./fabric 'Promises$|Decrement$' -test.benchtime 30000x -test.count "$rounds"
}

part_permissions() {
	lengths "$brief"
	go_bench ./gateway/http Permission/role -test.count "$rounds"
	go_bench ./access/guard 'RowRule/(Documents|Projection|Count)' -test.count "$rounds"
	bench tenants --writers 32 --rate 200
}

part_idle_fabrics() {
	lengths "$((3 * short)) s"
	go_bench ./node IdleFabrics -test.benchtime 1x -idle.watch "$((3 * short))s"
}

# The benchmark logs the samples of each figure as "FILE:LINE: UNIT: [A B C]".
part_three_machines() {
	lengths "3 × $seconds s of inserts, 5 × $((seconds * 200)) ms of reads"
	go_test ./apptest -test.v -test.run '^$' -test.bench 'Machines$' -test.benchtime 1x -machines.round "${seconds}s" | awk '/: \[[0-9. ]+\]$/ {
		gsub(/[][]/, ""); sub(/:$/, "", $2)
		for (i = 3; i <= NF; i++) printf "{\"name\":\"machines\",\"figures\":{\"%s\":%s}}\n", $2, $i
	}' | record
}

part_forwarding() {
	lengths "$rounds × $seconds s after a third of that, $documents documents"
	go_test ./apptest -test.timeout 2h -test.v -test.run '^$' -test.bench 'Forwarding$' -test.benchtime 1x -forwarding.baseline "${BASELINE:-}" \
		-forwarding.rounds "$rounds" -forwarding.round "${seconds}s" -forwarding.documents "$documents" | grep '^{' | record
}

part_sharding() {
	lengths "$rounds × $short s after a third of that, $((2 * documents)) orders"
	go_test ./apptest -test.timeout 2h -test.v -test.run '^$' -test.bench 'Sharding$' -test.benchtime 1x \
		-sharding.rounds "$rounds" -sharding.round "${short}s" -sharding.rows "$((2 * documents))" | grep '^{' | record
}

part_capacity() {
	lengths "$rounds × $((documents / 5)) inserts"
	go_test ./apptest -test.timeout 2h -test.v -test.run '^$' -test.bench 'Capacity$' -test.benchtime 1x \
		-capacity.rounds "$rounds" -capacity.rows "$((documents / 5))" -capacity.base "${BASELINE:-}" | grep '^{' | record
}

part_set_move() {
	lengths "$rounds moves of 1 GiB"
	go_test ./apptest -test.timeout 2h -test.v -test.run '^$' -test.bench 'SetMove$' -test.benchtime 1x -capacity.rounds "$rounds" | grep '^{' | record
}

texts=${BENCH_TEXTS:-300000}
part_text_search() { TEXTS=$texts peer text "$rounds × $brief, $texts texts"; }
part_text_insert() { TEXTS=$texts peer textinsert "$compared"; }
part_text_memory() { TEXTS=$((10 * texts)) peer textmemory "$((10 * texts)) texts"; }
part_resp() { peer resp "$compared"; }
part_files() { peer files "$rounds rounds"; }

# compare_vectors COUNT DIMENSION
compare_vectors() { VECTORS=$1 DIMENSION=$2 peer vectors "one build of $1 vectors, $compared"; }
part_vectors_128() { compare_vectors "${BENCH_VECTORS:-1000000}" 128; }
part_vectors_768() { compare_vectors $((${BENCH_VECTORS:-1000000} / 5)) 768; }

part_shipping() {
	lengths "$rounds × 2 runs of each side"
	go_bench ./node 'Shipping$' -test.benchtime 1x -test.count "$rounds"
}

part_many_locations() {
	lengths "$((6 * short)) s"
	bench many-locations --locations 200 --rate 110 --duration "$((6 * short))s"
}

part_born() { bench born --documents 1790000; }
part_simulator() { bench simulator --locations 200 --duration 60s; }
part_trees() { bench trees --locations 300 --duration 1s; }

part_maintenance() { peer jobs "$rounds × $((2 * documents)) documents"; }
part_lifecycle() { peer lifecycle "$((10 * documents)) documents"; }
