# The machine on which figures are taken, as a line of results. To be sourced; needs $go.

# Changed documents do not make the commit dirty, because a run writes docs/benchmarks.md itself.
measured_commit() {
	local name
	name=$(git describe --tags --always 2>/dev/null) || { echo unknown; return; }
	git diff --quiet HEAD -- . ':!*.md' || name+=-dirty
	echo "$name"
}

machine() {
	local disk=${BENCH_DIR:-/var/tmp}
	printf '{"name":"machine","notes":{"date":"%s","processor":"%s, %s cores","memory":"%s GiB","kernel":"%s","disk":"%s on %s","go":"%s","Selvedge":"%s","load before":"%s"}}\n' \
		"$(date -u +%F)" "$(awk -F': ' '/model name/ { print $2; exit }' /proc/cpuinfo)" "$(nproc)" \
		"$(awk '/MemTotal/ { printf "%.0f", $2 / 1048576 }' /proc/meminfo)" "$(uname -r)" \
		"$(stat -f -c %T "$disk")" "$(df --output=source "$disk" | tail -1)" "$("$go" env GOVERSION)" \
		"${BENCH_COMMIT:-$(measured_commit)}" "$(cut -d' ' -f1-3 /proc/loadavg)"
}
