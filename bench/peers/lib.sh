# Shared by the comparisons; sourced, not run.
set -euo pipefail

program=$(realpath "${PROGRAM:?path of the selvedge binary}")
results=$(realpath -s "${RESULTS:?file that takes a line of JSON per run}")
seconds=${BENCH_SECONDS:-30}
warmup=${BENCH_WARMUP:-10}
writers=${BENCH_WRITERS:-64}
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
key=demo.root.secret
first_port=${BENCH_PORT:-18400}
# shellcheck source=tools.sh
source "$here/tools.sh"

# Everything lies in one folder on one file system, which must be a disk.
work=$(mktemp -d -p "${BENCH_DIR:-/var/tmp}" selvedge-bench-XXXXXX)
chmod 755 "$work"
disk=$(stat -f -c %T "$work")
if [ "$disk" = tmpfs ]; then
	echo "$work is in memory: set BENCH_DIR to a folder on a disk" >&2
	exit 1
fi

stopped=()
finish() {
	local pid
	for pid in "${stopped[@]:-}"; do
		[ -n "$pid" ] && kill -TERM "$pid" 2>/dev/null && eventually ended "$pid" || true
	done
	rm -rf "$work"
}
trap finish EXIT

say() { tee -a "$results" <<<"$1"; }

# note KEY TEXT: a fact for the Run line of the report.
note() { say "{\"name\":\"machine\",\"notes\":{\"$1\":\"$2\"}}"; }

# figure NAME JSON: a number of a result, or nothing.
figure() { sed -n "s/.*\"$1\":\([0-9.e+]*\).*/\1/p" <<<"$2"; }

# tree_seconds PID: processor seconds of a process, its children, and those of them that have ended.
tree_seconds() {
	local pid stat total=0 fields
	for pid in "$1" $(pgrep -P "$1" || true); do
		stat=$(cat "/proc/$pid/stat" 2>/dev/null) || continue
		read -ra fields <<<"${stat##*) }"
		total=$((total + fields[11] + fields[12]))
		[ "$pid" = "$1" ] && total=$((total + fields[13] + fields[14]))
	done
	awk -v t="$total" -v hz="$(getconf CLK_TCK)" 'BEGIN { printf "%.2f", t / hz }'
}

difference() { awk -v a="$1" -v b="$2" 'BEGIN { printf "%.2f", b - a }'; }

# microseconds_each SECONDS COUNT
microseconds_each() { awk -v s="$1" -v n="$2" 'BEGIN { printf "%.2f", s * 1e6 / n }'; }

need_wrk() {
	command -v wrk >/dev/null || { echo "install wrk, which generates the load over HTTP" >&2; exit 1; }
	note wrk "$(wrk -v | sed -n 1p | cut -d' ' -f1-2)"
}

# free_port N: a port that nobody listens on, from N on.
free_port() {
	local port=$1
	while (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do port=$((port + 1)); done
	echo "$port"
}

# eventually COMMAND...: until it succeeds, for two minutes at most.
eventually() {
	local deadline=$((SECONDS + 120))
	while [ "$SECONDS" -lt "$deadline" ]; do
		"$@" >/dev/null 2>&1 && return 0
		sleep 0.1
	done
	echo "gave up on: $*" >&2
	return 1
}

# resting PID: whether a server has finished its background work, such as compactions after a load.
resting() {
	local before
	before=$(tree_seconds "$1")
	sleep 0.5
	awk -v a="$before" -v b="$(tree_seconds "$1")" 'BEGIN { exit (b - a > 0.025) }'
}

ended() { ! grep -qs '^State:.[^Z]' "/proc/$1/status"; }

# end_hard PID: ends a server and its children as a crash would.
end_hard() {
	local children pid i
	children=$(pgrep -P "$1" || true)
	# shellcheck disable=SC2086
	{ kill -KILL "$1" $children; wait "$1"; } 2>/dev/null || true
	for pid in "$1" $children; do eventually ended "$pid"; done
	for i in "${!stopped[@]}"; do
		[ "${stopped[i]}" != "$1" ] || unset 'stopped[i]'
	done
}

# go_client URL SERVER_PID ARGUMENT...: one run of testdata/clients.
go_client() {
	SELVEDGE_API_KEY=$key "$tools/clients" -url "$1" -server-pid "$2" -callers "$writers" -warmup "${warmup}s" -duration "${seconds}s" "${@:3}"
}

# start_location FOLDER PORT: sets location_pid and location_url. cpu_profile may name a file, which an orderly stop completes.
start_location() {
	cat >"$1.yaml" <<YAML
location:
  name: fra
data: $1
root-key: $key
root-password: bench
http:
  listen: 127.0.0.1:$2
mesh:
  listen: 127.0.0.1:$(($2 + 100))
  key: bench-mesh-key-of-32-characters-or-so
  create: true
log:
  level: warn
YAML
	"$program" serve --config "$1.yaml" ${cpu_profile:+--cpuprofile "$cpu_profile"} >/dev/null &
	location_pid=$!
	location_url=http://127.0.0.1:$2
	stopped+=("$location_pid")
	eventually curl -fsS "$location_url/_api/health/ready"
	kill -0 "$location_pid" # otherwise another server has answered
}

# start_cached FOLDER: a location whose caches add up to the 2 GiB that PostgreSQL and MongoDB get for reads.
start_cached() { SELVEDGE_LIMITS_CACHE=1GiB SELVEDGE_LIMITS_RECORD_CACHE=1GiB start_location "$1" "$(free_port "$first_port")"; }

# api METHOD PATH [BODY]
api() {
	curl -fsS -X "$1" -H "Authorization: apikey $key" -H 'Selvedge-Deadline: 10m' "$location_url/_fabric/_system/_api$2" ${3:+-d "$3"}
}
