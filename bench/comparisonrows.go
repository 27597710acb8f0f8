package bench

import "slices"

// comparisonTables returns the report tables of the main speed targets, and of the measurements behind their ratios. In a row,
// limit means that lower is better, floor is the worst acceptable value, and one(workload, metric) reads a single metric.
func comparisonTables() []table {
	return []table{{"Ratios", targetRows()}, {"Both sides", bothSidesRows()}}
}

func targetRows() []row {
	ratioRow := func(what string, target, floor float64, numerator, denominator, name string) row {
		return row{what: what, unit: "x", target: target, floor: floor, value: ratio(numerator, name, denominator, name)}
	}
	upperBoundRow := func(what, unit string, target, floor float64, workload, name string) row {
		return row{what: what, unit: unit, target: target, floor: floor, limit: true, value: one(workload, name)}
	}
	baselineRow := func(what, workload string) row {
		return row{what: what, unit: "x", target: 0.75, floor: 0.9, limit: true, value: ratio("current-"+workload, "server_cpu_us", "baseline-"+workload, "server_cpu_us")}
	}
	const calls, messages = "per_second", "messages_per_second"
	return []row{
		ratioRow("Durable inserts over HTTP, against PostgreSQL", 1.8, 1.2, "insert-http", "postgres-insert", calls),
		ratioRow("Durable inserts, in process, against PostgreSQL", 4, 2.7, "insert", "postgres-insert", calls),
		ratioRow("Three servers that all take durable inserts, until all have all, against PostgreSQL", 2.2, 1.8, "three-selvedge", "three-postgres", calls),
		ratioRow("Lookups by key over HTTP, against PostgreSQL", 0.7, 0.55, "query-point-http", "postgres-point", calls),
		ratioRow("Lookups by index over HTTP, against PostgreSQL", 0.7, 0.55, "query-indexed-http", "postgres-indexed", calls),
		ratioRow("Lookups by key from the Go client, against pgx", 1.5, 1, "selvedge-go-point", "postgres-go-point", calls),
		ratioRow("Lookups by index from the Go client, against pgx", 1.5, 1, "selvedge-go-indexed", "postgres-go-indexed", calls),
		ratioRow("Durable key-value sets, in process, against Redis", 1.2, 0.95, "kv-set", "redis-set", calls),
		ratioRow("COLLECT with two aggregates, against PostgreSQL", 3, 1.5, "postgres-collect", "query-collect", "ms"),
		ratioRow("Durable publishing in batches of 100, against JetStream with lazy sync", 2, 1.4, "publish", "jetstream-publish", messages),
		ratioRow("the same, against JetStream with `sync_always`", 10, 5, "publish", "jetstream-publish-always", messages),
		ratioRow("Ordered replay, against JetStream", 1.5, 1, "replay", "jetstream-replay", messages),
		ratioRow("the same per processor second", 1.5, 1, "jetstream-replay", "replay", "cpu_us_per_message"),
		ratioRow("YCSB A, against MongoDB", 1.5, 1, "selvedge-go-ycsb-a", "mongodb-go-ycsb-a", calls),
		ratioRow("YCSB B, against MongoDB", 1.5, 1, "selvedge-go-ycsb-b", "mongodb-go-ycsb-b", calls),
		ratioRow("YCSB E, against MongoDB", 1.5, 1, "selvedge-go-ycsb-e", "mongodb-go-ycsb-e", calls),
		upperBoundRow("WAN at 1,000/s: visibility over the one-way delay, p50", "ms", 1, 2, "visibility", "over_one_way_p50_ms"),
		upperBoundRow("WAN at 1,000/s: visibility over the one-way delay, p99", "ms", 5, 12, "visibility", "over_one_way_p99_ms"),
		upperBoundRow("Local commits while a backlog is applied: p99, relative to idle", "x", 3, 6, "catch-up", "ratio"),
		upperBoundRow("Applying a remote insert: processor time, relative to its commit", "x", 0.4, 0.55, "apply", "ratio"),
		baselineRow("Processor time of an insert over HTTP, against 0.4.0", "insert"),
		baselineRow("the same of a lookup by key", "lookup"),
	}
}

// bothSidesRows give the absolute values behind the ratios of targetRows.
func bothSidesRows() []row {
	pair := func(what, ours, peer, theirs, name string) []row {
		return []row{withProcessorTime(what, ours, name), withProcessorTime("the same: "+peer, theirs, name)}
	}
	const calls, messages = "per_second", "messages_per_second"
	return slices.Concat(
		pair("Inserts over HTTP", "insert-http", "PostgreSQL", "postgres-insert", calls),
		pair("Inserts at three servers", "three-selvedge", "PostgreSQL", "three-postgres", calls),
		pair("Lookups by key over HTTP", "query-point-http", "PostgreSQL", "postgres-point", calls),
		pair("Lookups by index over HTTP", "query-indexed-http", "PostgreSQL", "postgres-indexed", calls),
		pair("Lookups by key from the Go client", "selvedge-go-point", "pgx", "postgres-go-point", calls),
		pair("Lookups by index from the Go client", "selvedge-go-indexed", "pgx", "postgres-go-indexed", calls),
		pair("Key-value sets, in process", "kv-set", "Redis", "redis-set", calls),
		pair("Published messages", "publish", "JetStream with lazy sync", "jetstream-publish", messages),
		pair("Replayed messages", "replay", "JetStream", "jetstream-replay", messages),
		pair("YCSB A", "selvedge-go-ycsb-a", "MongoDB", "mongodb-go-ycsb-a", calls),
		pair("YCSB B", "selvedge-go-ycsb-b", "MongoDB", "mongodb-go-ycsb-b", calls),
		pair("YCSB E", "selvedge-go-ycsb-e", "MongoDB", "mongodb-go-ycsb-e", calls),
		[]row{
			untargeted("Local commits at an idle location, p99", "ms", "catch-up", "idle_p99_ms"),
			untargeted("the same while a backlog is applied", "ms", "catch-up", "backlog_p99_ms"),
			untargeted("Applied entries of that backlog", "/s", "catch-up", "applied_per_second"),
			untargeted("Processor time of committing an insert", "µs", "apply", "commit_us"),
			untargeted("the same of applying it at another location", "µs", "apply", "apply_us"),
		},
	)
}

// withProcessorTime returns the row of a rate, followed by the processor time of one operation.
func withProcessorTime(what, workload, rate string) row {
	combinedMetric := "cpu_us_per_call"
	if rate == "messages_per_second" {
		combinedMetric = "cpu_us_per_message"
	}
	r := untargeted(what, "/s", workload, rate)
	r.remark = func(f figures) (text string) {
		for _, side := range []struct{ label, name string }{{"server", "server_cpu_us"}, {"client", "client_cpu_us"}, {"server and client", combinedMetric}} {
			if us, _, ok := one(workload, side.name)(f); ok {
				text += "; " + side.label + " " + number(us) + " µs"
			}
		}
		return text
	}
	return r
}
