#!/usr/bin/env bash
# A large file over a slow link between two locations, its download against nginx, and the queue of an offline client.
# usage: PROGRAM=bin/selvedge RESULTS=results.jsonl files.sh [ROUNDS]
# shellcheck source=lib.sh
source "$(dirname "$0")/lib.sh"
command -v nginx >/dev/null || { echo "install nginx, the peer of downloads" >&2; exit 1; }
note nginx "$(nginx -v 2>&1 | cut -d' ' -f3)"
build_driver slowlink
mib=${BENCH_FILE_MIB:-200} port=$(free_port "$first_port") auth="Authorization: apikey $key"
address() { echo "127.0.0.1:$((port + $1))"; }

start_pair() {
	"$tools/slowlink" "$(address 102)=$(address 100)" "$(address 103)=$(address 101)" &
	stopped+=($!)
	SELVEDGE_MESH_ADVERTISE=$(address 102) start_location "$work/fra" "$port"
	pids=("$location_pid") near=$location_url/_api
	api POST /collection '{"name":"parcels"}' >/dev/null
	api POST /document/parcels '{"_key":"p"}' >/dev/null
	SELVEDGE_LOCATION_NAME=lis SELVEDGE_MESH_CREATE=false SELVEDGE_MESH_JOIN=$(address 102) SELVEDGE_MESH_ADVERTISE=$(address 103) \
		start_location "$work/lis" $((port + 1))
	pids+=("$location_pid") far=$location_url/_api
	eventually api GET /document/parcels/p
}

start_nginx() {
	cat >"$work/nginx.conf" <<-CONF
		daemon off; pid $work/nginx.pid; events {}
		http { access_log off; sendfile on; server { listen $(address 2); root $work/static; } }
	CONF
	nginx -c "$work/nginx.conf" -e stderr &
	stopped+=($!)
	eventually curl -fsSI "http://$(address 2)/file"
}

# probe_during COMMAND...: the milliseconds of writes that wait for the other location, as median, 99th percentile and maximum.
probe_during() {
	"$@" >/dev/null &
	local job=$!
	until ended "$job"; do
		curl -fsS -H "$auth" -H 'Selvedge-Durability: 2' -d '{}' -o /dev/null -w '%{time_total}\n' "$near/document/parcels#[1-10]"
	done | sort -n | awk '{ t[NR] = 1000 * $1 } END { print t[int(NR / 2)], t[int(NR * 0.99)], t[NR] }'
	wait "$job"
}

memory() { awk -v name="$2:" '$1 == name { print int($2 / 1024) }' "/proc/${pids[$1]}/status"; }

# upload NAME RESULT
upload() {
	local idle busy began resident=() i
	idle=$(probe_during sleep 3)
	for i in 0 1; do
		echo 5 >"/proc/${pids[i]}/clear_refs" # resets the peak
		resident+=("$(memory "$i" VmRSS)")
	done
	began=$EPOCHREALTIME
	busy=$(probe_during curl -fsS -H "$auth" -H 'Selvedge-Durability: 2' -T "$work/static/file" "$near/files/parcels/p/$1")
	say "$(awk -v name="$2" -v seconds="$(difference "$began" "$EPOCHREALTIME")" \
		-v sender=$(($(memory 0 VmHWM) - resident[0])) -v receiver=$(($(memory 1 VmHWM) - resident[1])) '{
		printf "{\"name\":\"%s\",\"figures\":{\"seconds\":%s,\"sender_mib\":%d,\"receiver_mib\":%d,\"p50_ms\":%.1f,\"p99_ms\":%.1f,\"max_ms\":%.1f}}",
			name, seconds, sender, receiver, $4 - $1, $5 - $1, $6 - $1 }' <<<"$idle $busy")"
}

# write_beside writes the file to the disk twice, at the rate of the link and with a sync for each chunk, but past the locations.
write_beside() {
	curl -fsS --limit-rate 12M "http://$(address 2)/file" | tee >(dd of="$work/copy1" bs=192K iflag=fullblock oflag=dsync status=none) |
		dd of="$work/copy2" bs=192K iflag=fullblock oflag=dsync status=none
}

# probe_disk shows how much of the delay during an upload the disk alone can cause.
probe_disk() {
	local idle busy
	idle=$(probe_during sleep 3)
	busy=$(probe_during write_beside)
	say "$(awk '{ printf "{\"name\":\"file-disk\",\"figures\":{\"max_ms\":%.1f}}", $6 - $1 }' <<<"$idle $busy")"
}

# download RESULT URL
download() {
	curl -fsS -H "$auth" "$2" | cmp - "$work/static/file"
	say "$(curl -fsS -H "$auth" -o /dev/null -w '%{time_total}\n' "$2#[1-10]" |
		awk -v name="$1" -v mib="$mib" '{ t += $1 } END { printf "{\"name\":\"%s\",\"figures\":{\"mib_per_second\":%.0f}}", name, NR * mib / t }')"
}

mkdir "$work/static"
head -c "${mib}M" /dev/urandom >"$work/static/file"
sync "$work/static/file"
start_pair
start_nginx
upload first file-first
for round in $(seq "${1:-3}"); do
	upload "$round" file-upload
	probe_disk
done
for pid in "${pids[@]}"; do eventually resting "$pid"; done
for round in $(seq "${1:-3}"); do
	download file-download "$far/files/parcels/p/$round"
	download nginx-download "http://$(address 2)/file"
	node "$here/testdata/offline/drain.mjs" "${near%/_api}" "$key" | tee -a "$results"
done
for round in $(seq "${1:-3}"); do node "$here/testdata/offline/drain.mjs" "${near%/_api}" "$key" 4 | tee -a "$results"; done
