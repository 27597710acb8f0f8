# Starts a PostgreSQL cluster of its own on loopback; sourced after lib.sh, not run. postgres_settings may hold more lines of its configuration,
# and postgres_folder another name for its data.
bin=${POSTGRES_BIN:-$(conda_postgres)/bin}
as=()
[ "$(id -u)" -eq 0 ] && as=(runuser -u nobody --)

start_postgres() {
	"${as[@]}" "$bin/postgres" -D "$pg" >"$pg.log" 2>&1 &
	eventually "$bin/pg_isready" -q -h 127.0.0.1 -p "$pg_port"
	# With runuser between, the server is the child.
	postgres_pid=$(head -1 "$pg/postmaster.pid")
	stopped+=("$postgres_pid")
}

# Backends that are just ending may be counted nowhere; such a one has no command line any more.
no_backends() {
	local pid
	for pid in $(pgrep -P "$postgres_pid"); do
		grep -qaE 'checkpointer|writer|walwriter|autovacuum|replication|io worker' "/proc/$pid/cmdline" || return 1
	done
}

psql() { "$bin/psql" -X -q -A -t -v ON_ERROR_STOP=1 -h 127.0.0.1 -p "$pg_port" -U bench postgres "$@"; }

pg=$work/${postgres_folder:-postgres}
pg_port=$(free_port $((first_port + 50)))
mkdir "$pg"
[ "${#as[@]}" -gt 0 ] && chown nobody "$pg"
"${as[@]}" "$bin/initdb" -D "$pg" -U bench --auth=trust --encoding=UTF8 --no-locale --no-sync >/dev/null
cat >>"$pg/postgresql.conf" <<CONF
listen_addresses = '127.0.0.1'
port = $pg_port
unix_socket_directories = ''
max_connections = 200
shared_buffers = 512MB
max_wal_size = 4GB
${postgres_settings:-}
CONF
start_postgres
note PostgreSQL "$("$bin/postgres" --version)"
settings=$(psql -c "SELECT string_agg(name || '=' || setting, ' ' ORDER BY name) FROM pg_settings WHERE name IN ('fsync','synchronous_commit','full_page_writes','wal_sync_method','shared_buffers','max_wal_size')")
