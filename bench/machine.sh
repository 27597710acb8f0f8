# The machine on which figures are taken, as a line of results. To be sourced; needs $go.

# Changed documents do not make the commit dirty, because a run writes docs/benchmarks.md and its chart itself.
measured_commit() {
	local name
	name=$(git describe --tags --always 2>/dev/null) || { echo unknown; return; }
	git diff --quiet HEAD -- . ':!*.md' ':!docs/images/world.svg' || name+=-dirty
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

# processor_ticks prints all processor time since the boot, and the steal time in it: what the host gave to other virtual machines.
processor_ticks() { awk '$1 == "cpu" { printf "%.0f %s\n", $2 + $3 + $4 + $5 + $6 + $7 + $8 + $9, $9 }' /proc/stat; }

# steal_since TICKS: the steal time in percent since an earlier output of processor_ticks.
steal_since() { echo "$1 $(processor_ticks)" | awk '{ printf "%.0f\n", ($3 > $1 ? 100 * ($4 - $2) / ($3 - $1) : 0) }'; }
