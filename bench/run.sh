#!/usr/bin/env bash
# Takes the figures of docs/benchmarks.md and docs/internals/measurements.md, and writes their tables. docs/internals/benchmarking.md lists the variables.
# usage: bench/run.sh [--list | --build | --report] [SECTION | PART]...
#
# Without names it runs all parts. The results of a part replace its earlier ones, and a section is written once all its parts have results.
# --build only builds and installs what the parts need. --report only writes the sections, with "not measured" for missing results.
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go} kept=$(realpath -m "${BENCH_RESULTS:-bin/bench/results}")
. bench/machine.sh
. bench/peers/tools.sh
. bench/parts.sh

# contains WORDS WORD
contains() { [[ " $1 " == *" $2 "* ]]; }

# select_parts NAME...: sets selected.
select_parts() {
	local name part
	selected=''
	for name in "$@"; do
		for part in ${parts_of[$name]:-$name}; do
			contains "${parts_of[*]}" "$part" || { echo "no section or part is named $part: see bench/run.sh --list" >&2; exit 2; }
			contains "$selected" "$part" || selected+=" $part"
		done
	done
}

# build compiles before anything is measured. If a tool is missing afterwards, the parts that need it fail.
build() {
	local part need
	if [ -z "${PROGRAM:-}" ]; then
		PROGRAM=bin/selvedge
		CGO_ENABLED=0 "$go" build -trimpath -pgo cmd/selvedge/release.pgo -ldflags '-s -w' -o "$PROGRAM" ./cmd/selvedge
	fi
	PROGRAM=$(realpath -e "$PROGRAM")
	[ "$mode" != --report ] && [ -z "${BENCH_BUILT:-}" ] || return 0
	for need in $(for part in $selected; do echo "${needs[$part]:-}"; done | tr ' ' '\n' | sort -u); do
		echo "== building $need"
		case $need in
		./*) "$go" test -c -vet=off -buildvcs=false -o "$(test_binary "$need")" "$need" || { rm -f "$(test_binary "$need")" && false; } ;;
		mongodb | flink) "find_$need" ;;
		browser) [ -d apptest/console/node_modules ] || (cd apptest/console && npm ci --no-audit --no-fund --silent) ;;
		client) (cd client/js && npm ci --no-audit --no-fund --silent && node build.mjs) ;;
		zod) (cd bench/peers/testdata/zod && npm ci --no-audit --no-fund --silent) ;;
		*) build_driver "$need" || { rm -f "$tools/${need##*/}" && false; } ;;
		esac || failed+=" $need"
	done
}

# run_part PART: a part that fails leaves its figures in PART.partial, which no table shows.
run_part() {
	local part=$1 began=$SECONDS status ticks steal
	echo "== $part"
	sync -f "${BENCH_DIR:-/var/tmp}" # the writes and deletions of earlier parts would delay its syncs
	export RESULTS=$kept/$part.partial
	machine >"$RESULTS"
	ticks=$(processor_ticks)
	# Within a condition, bash would ignore errors in the whole part.
	set +e
	(
		set -e
		folder=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX)
		trap 'rm -rf "$folder"' EXIT
		"part_${part//-/_}"
	)
	status=$?
	set -e
	steal=$(steal_since "$ticks")
	printf '{"name":"machine","notes":{"part":"%s","steal":"%s"}}\n' "$part" "$steal" >>"$RESULTS"
	times+=("$part: $((SECONDS - began)) s, $steal % steal time")
	if [ "$status" = 0 ]; then
		mv "$RESULTS" "$kept/$part.jsonl"
	else
		rm -f "$kept/$part.jsonl"
		failed+=" $part" times[-1]+=', FAILED'
	fi
	echo "== ${times[-1]}"
}

# report SECTION
report() {
	local part files=() missing='' wanted='' page=docs/benchmarks.md
	grep -qF "written by bench/run.sh $1 -->" "$page" || page=docs/internals/measurements.md
	for part in ${parts_of[$1]}; do
		if contains "$selected" "$part"; then wanted=yes; fi
		if [ -f "$kept/$part.jsonl" ]; then files+=("$kept/$part.jsonl"); else missing+=" $part"; fi
	done
	[ -n "$wanted" ] || return 0
	if [[ ${#files[@]} = 0 || (-n $missing && $mode != --report) ]]; then
		echo "== section $1 is unchanged; it lacks:$missing"
	elif cat "${files[@]}" | flock "$page" "$PROGRAM" bench report /dev/stdin "$page" --part "${1#core}"; then
		echo "== section $1 is written"
	else
		failed+=" $1"
	fi
}

mode=--run failed='' times=()
case ${1:-} in
--list)
	for section in "${sections[@]}"; do printf '%-14s%s\n' "$section" "${parts_of[$section]}"; done
	exit
	;;
--build | --report) mode=$1 && shift ;;
esac
read -ra names <<<"${*:-${BENCH_ONLY:-${sections[*]}}}"
select_parts "${names[@]}"
mkdir -p "$kept" "$tools"
build
export PROGRAM BENCH_BUILT=1
unset GOGC GOMEMLIMIT TEST_SIZE # figures are those of the defaults
if [ "$mode" = --run ]; then
	for part in $selected; do run_part "$part"; done
fi
if [ "$mode" != --build ]; then
	for section in "${sections[@]}"; do report "$section"; done
fi
printf '%s\n' "${times[@]}" "total: $SECONDS s"
[ -z "$failed" ] || { echo "failed:$failed" >&2; exit 1; }
