package bench

// streamingRows are the report rows for `bench/run.sh streaming`, which measures stream processing. one(run, metric) reads a result, and
// ratio divides two. A target is a minimum, or a maximum if limit is set.
func streamingRows() []row {
	const rate, unit = "events_per_core_second", "events per processor second"
	// The name of a run gives its partitioning ("placement"), by key or by the location that published the event, and its number of keys.
	keyed := func(what, run string, target float64) row {
		return row{what: "Count and sum by key: " + what, unit: unit, target: target, value: one("keyed-"+run, rate)}
	}
	rows := []row{
		keyed("1,000 keys", "origin-1000", 300_000),
		keyed("the same with `@App:placement('key')`", "key-1000", 250_000),
		keyed("100,000 keys", "origin-100000", 150_000),
		keyed("1,000,000 keys", "origin-1000000", 50_000),
		{what: "the same against Flink", unit: "x", target: 1, value: ratio("keyed-origin-1000000", rate, "flink-keyed", rate)},
		keyed("10,000,000 keys", "origin-10000000", 25_000),
		{what: "peak memory of that run", unit: "MiB", target: 640, limit: true, value: one("keyed-origin-10000000", "peak_mib")},
		atMost("Devices at three locations: peak memory of a location", "MiB", 1024, "devices", "peak_mib"),
		// Replication of a stream processor's state, counted in key-value pairs.
		{what: "Cells applied at another location", unit: "per processor second", target: 150_000, value: one("cells", "per_core_second")},
		{what: "One event beside 100,000 keys, until it is committed, p50", unit: "ms", target: 3, limit: true, value: one("keyed-origin-100000", "single_p50_ms")},
		{what: "Sliding window of 5,000 rows against 10", unit: "x", target: 2, limit: true, value: ratio("sliding", "cpu_us_per_row_5000", "sliding", "cpu_us_per_row_10")},
		{what: "Write under a grouped live query over 100,000 documents", unit: "µs", target: 5000, limit: true, value: one("live-grouped-100000", "cpu_us_per_call")},
		{what: "the same against 10,000 documents", unit: "x", target: 1.3, limit: true, value: ratio("live-grouped-100000", "cpu_us_per_call", "live-grouped-10000", "cpu_us_per_call")},
		{what: "Write under a materialized join of 100,000 documents", unit: "µs", target: 5000, limit: true, value: one("materialized-join-100000", "cpu_us_per_call")},
		// A subscription stores delayed messages aside (parks them), so they should not slow down the others.
		{what: "Delivery rate behind 1,000,000 parked messages, local", unit: "%", target: 90, value: one("parked", "local_rate_percent")},
		// All locations share a global subscription.
		{what: "the same for a global subscription", unit: "%", target: 90, value: one("parked", "global_rate_percent")},
		untargeted("Delivery of a global `key-shared` subscription, backlog of 10,000", "µs", "backlog", "global_message_cpu_us_10000"),
		untargeted("the same with 1,000,000", "µs", "backlog", "global_message_cpu_us_1000000"),
		untargeted("Sink to a saved query, 20,000 rows against 2,000", "x", "sinks", "query_cost_of_ten_times"),
		untargeted("the same to HTTP", "x", "sinks", "http_cost_of_ten_times"),
	}
	for _, q := range []string{"q0", "q4", "q5", "q7", "q8"} {
		rows = append(rows, untargeted("Nexmark "+q, unit, "nexmark-server", q+"_"+rate),
			row{what: "the same against Flink", unit: "x", target: 1, value: ratio("nexmark-server", q+"_"+rate, "flink-"+q, rate)})
	}
	return rows
}
