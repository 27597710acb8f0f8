#!/usr/bin/env bash
# The keyed job and Nexmark, in turns on Selvedge and on Flink. usage: flink.sh [ROUNDS]
#
# Needs a JDK 17. FLINK_LIB: the folder with Flink's jar files; without it, micromamba installs them from conda-forge.
# BENCH_EVENTS: events of the keyed job (3000000); Nexmark has a third as many. Flink warms up on a quarter of them before each job.
. "$(dirname "$0")/lib.sh"
events=${BENCH_EVENTS:-3000000} keys=1000000
find_flink

cd "$work"
"$program" bench event-files --data warm-up --keys $keys --documents $((events / 4)) >/dev/null
"$program" bench event-files --data events --keys $keys --documents "$events" >/dev/null
for _ in $(seq "${1:-3}"); do
	"$program" bench keyed --keys $keys --documents "$events" | tee -a "$results"
	"$program" bench nexmark-server --documents $((events / 3)) | tee -a "$results"
	java -Xms2g -Xmx2g -XX:+UseParallelGC -Djava.io.tmpdir="$work" -cp "$FLINK_LIB/*" "$here/FlinkJobs.java" \
		"$work/warm-up" "$work/events" keyed q7 q4 q5 q8 q0 | tee -a "$results"
done
