package bench

// coreTables are the report tables of the core workloads. In a row, limit means that lower is better, floor is the worst
// acceptable value, and one(workload, metric) reads a single metric.
func coreTables() []table {
	return []table{
		{"Writes and reads", writeRows()},
		{"Replication", replicationRows()},
		{"Queries", queryRows()},
		{"Time series", seriesRows()},
		{"Footprint and console", footprintRows()},
	}
}

func writeRows() []row {
	return []row{
		untargeted("Durable inserts, in process", "/s", "insert", "per_second"),
		untargeted("Durable inserts over HTTP: latency, p50", "ms", "insert-http", "p50_ms"),
		untargeted("Durable inserts over HTTP: latency, p99", "ms", "insert-http", "p99_ms"),
		{what: "Point reads of hot documents, in process", unit: "/s", target: 400_000, value: one("read", "per_second")},
		{what: "Point reads over HTTP at 2,000/s, open loop, p99", unit: "ms", target: 1, limit: true, value: one("read-http", "p99_ms")},
		{what: "Sequencing step of a commit", unit: "µs", target: 2, limit: true, value: one("sequencer", "us_per_commit")},
		{what: "Sequencing step of a commit, allocations", unit: "", target: 2, limit: true, value: one("sequencer", "allocs_per_commit")},
	}
}

func replicationRows() []row {
	return []row{
		{what: "Three locations: commits with p99 visibility under 20 ms", unit: "/s", target: 8000, value: one("replicate", "commits_per_second")},
		{what: "Wire bytes of an insert, relative to its 600 bytes", unit: "x", target: 1.3, limit: true, value: one("wire", "insert_ratio_alone")},
		{what: "Wire bytes of a one-field update, alone in its batch, beyond payload and names", unit: "bytes", target: 24, limit: true, value: one("wire", "update_alone_over_payload_and_names")},
		{what: "Snapshot bootstrap of 1,000,000 documents", unit: "MiB/s", target: 50, value: one("bootstrap", "mib_per_second")},
	}
}

func queryRows() []row {
	return []row{
		untargeted("Query by primary key, in process", "/s", "query-point", "per_second"),
		{what: "Query by primary key, in process, against PostgreSQL", unit: "x", target: 3, value: ratio("query-point", "per_second", "postgres-point", "per_second")},
		{what: "Query by indexed field, in process, against PostgreSQL", unit: "x", target: 3, value: ratio("query-indexed", "per_second", "postgres-indexed", "per_second")},
		{what: "Scan that selects a tenth of the documents and returns two fields", unit: "documents/s", target: 1_000_000, value: one("query-scan", "per_second")},
		untargeted("COLLECT with two aggregates: time", "ms", "query-collect", "ms"),
		untargeted("the same in PostgreSQL", "ms", "postgres-collect", "ms"),
		untargeted("the same in SQLite", "ms", "sqlite-collect", "ms"),
		{what: "Airports within two hops of 1,000, against PostgreSQL's recursive CTE", unit: "x", target: 5, floor: 2, value: ratio("postgres-twohop-recursive", "ms", "query-twohop", "ms")},
		{what: "Airports within two hops of 1,000, against PostgreSQL's self-join", unit: "x", target: 5, floor: 2, value: ratio("postgres-twohop-join", "ms", "query-twohop", "ms")},
		{what: "Ten nearest airports", unit: "ms", target: 0.2, limit: true, value: one("query-nearest", "ms")},
		{what: "`RETURN 1`, plan not cached", unit: "µs", target: 15, limit: true, value: one("query-overhead", "cold_us")},
		{what: "`RETURN 1`, plan cached", unit: "µs", target: 3, limit: true, value: one("query-overhead", "cached_us")},
	}
}

func seriesRows() []row {
	return []row{
		{what: "Points of time series, durable, in batches of 1,000", unit: "/s", target: 500_000, value: one("points", "points_per_second")},
		{what: "A measured temperature, at rest, time included", unit: "bytes a point", target: 7, limit: true, value: one("series", "machine_bytes")},
		{what: "A counter each second with jitter, at rest", unit: "bytes a point", target: 3.2, limit: true, value: one("series", "counter_bytes")},
		{what: "A constant gauge, at rest", unit: "bytes a point", target: 0.5, limit: true, value: one("series", "gauge_bytes")},
		{what: "Hourly aggregates of 10,000,000 points, from a roll-up", unit: "ms", target: 50, limit: true, value: one("rollup-kept", "ms")},
		{what: "Hourly aggregates of 10,000,000 points, computed", unit: "ms", target: 1000, limit: true, value: one("rollup-computed", "ms")},
	}
}

// footprintRows measure what a location and the console consume. A move is a transfer of log entries between
// two locations, which the console's map of all locations (the planet page) animates.
func footprintRows() []row {
	return []row{
		{what: "Empty location: memory", unit: "MiB", target: 60, limit: true, value: one("footprint", "serve_new_resident_mib")},
		{what: "Empty location: processor", unit: "%", target: 0.5, limit: true, value: one("footprint", "serve_new_cpu_percent")},
		{what: "Empty location: ready", unit: "ms", target: 300, limit: true, value: one("footprint", "serve_new_ready_ms")},
		{what: "Ten locations in dev: ready", unit: "ms", target: 3000, limit: true, value: one("footprint", "dev_10_ready_ms")},
		{what: "Ten locations in dev: memory", unit: "MiB", target: 500, limit: true, value: one("footprint", "dev_10_resident_mib")},
		{what: "Console: its files, compressed", unit: "MiB", target: 1.5, limit: true, value: one("console-files", "compressed_mib")},
		{what: "Console: load event of the first view", unit: "ms", target: 300, limit: true, value: one("console-first-view", "medianMs")},
		{what: "Planet page, 10 locations, 500 moves/s: work per frame, p95", unit: "ms", target: 8, limit: true, value: one("console-planet-10", "workP95Ms")},
		{what: "Planet page, 200 locations, 500 moves/s: work per frame, p95", unit: "ms", target: 16, limit: true, value: one("console-planet-200", "workP95Ms")},
		{what: "Planet page, 10 locations: tasks over 50 ms in 30 s", unit: "", target: 0, limit: true, value: one("console-planet-10", "tasksOver50Ms")},
	}
}

// importRows are the report rows for `bench/run.sh import`.
func importRows() []row {
	return []row{
		{what: "`selvedge import` of small CSV rows, time against `\\copy`", unit: "x", target: 1.5, floor: 3, limit: true, value: ratio("import", "seconds", "postgres-copy", "seconds")},
		untargeted("`selvedge import`: time", "s", "import", "seconds"),
		untargeted("`selvedge import`: processor time of the server", "s", "import", "server_cpu_seconds"),
		untargeted("`selvedge import`: peak memory of the server", "MiB", "import", "server_peak_mib"),
		untargeted("`selvedge import`: peak memory of the command", "MiB", "import", "client_peak_mib"),
		untargeted("`\\copy`: time", "s", "postgres-copy", "seconds"),
		untargeted("`\\copy`: processor time of the server", "s", "postgres-copy", "server_cpu_seconds"),
		untargeted("`\\copy`: peak memory of the server", "MiB", "postgres-copy", "server_peak_mib"),
	}
}
